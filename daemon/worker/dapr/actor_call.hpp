// Serves a request of Dapr's HTTP API for an actor's state, reminder or timer. The receiving node serves
// state requests: daprd accepts state changes only at the actor's host. The host serves reminders and timers.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "daemon/dapr/bodies.hpp"
#include "daemon/dapr/request.hpp"
#include "daemon/worker/dapr/actor_document.hpp"
#include "daemon/worker/state/key_call.hpp"

namespace ringside::worker {

class ActorCall final : public KeyCall {
 public:
  ActorCall(Context& context, HttpExchange& exchange) : KeyCall(context, exchange), document_(context) {}

  void start(const IncomingRequest&, bool end) override;
  void send_body(std::string_view) override;
  void send_end(const http::Trailers&) override;
  void cancel() override;

 private:
  using Edit = std::optional<state::Change> (ActorCall::*)(const state::Seen&);

  void run();
  void read(Edit);
  void change(Edit);
  void settled(ActorDocument::End);
  [[nodiscard]] std::optional<state::Change> fail(std::string why);
  [[nodiscard]] std::optional<state::Change> change_within_limit(const dapr::Document&, const state::Seen&);
  void lose_actor();

  [[nodiscard]] std::optional<state::Change> read_value(const state::Seen&);
  void save();
  [[nodiscard]] std::optional<state::Change> save_state(const state::Seen&);

  void register_one();
  void set_timer(dapr::Registration);
  [[nodiscard]] std::optional<state::Change> read_reminder(const state::Seen&);
  [[nodiscard]] std::optional<state::Change> set_reminder(const state::Seen&);
  [[nodiscard]] std::optional<state::Change> remove_reminder(const state::Seen&);

  void reply_with(int status, std::string json);
  void reply_error(const dapr::Error&);

  std::string method_, key_, body_;
  dapr::Target target_;
  dapr::Encoding encoding_ = dapr::Encoding::json;
  std::vector<dapr::Operation> operations_;
  bool saving_ = false;      // a transaction is in flight
  std::uint64_t stamp_ = 0;  // the stamp of the state after that transaction
  dapr::Reminder reminder_;
  bool overwrites_ = true;
  std::string answer_;                // JSON; empty: 204
  std::optional<dapr::Error> fault_;  // why it failed
  ActorDocument document_;
};

}  // namespace ringside::worker

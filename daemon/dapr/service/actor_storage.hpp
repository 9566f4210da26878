// Serves the requests of Dapr's HTTP API for an actor's state, reminders and timers. Requests for reminders
// and timers are routed to the member that hosts the actor. State requests are served by whichever member
// receives them, but as in daprd, only the actor's host accepts changes.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "daemon/dapr/bodies.hpp"
#include "daemon/dapr/request.hpp"
#include "daemon/dapr/service/sidecar.hpp"
#include "daemon/worker/state/key_call.hpp"

namespace ringside::dapr {

class ActorStorage final : public KeyCall {
 public:
  ActorStorage(Sidecar& sidecar, HttpExchange& owner)
      : KeyCall(owner), sidecar_(sidecar), row_edit_(context_, handoff_test()) {}

  // These four are called as the request arrives, or is cancelled. `end`: the request has no body.
  void start(const IncomingRequest&, bool end) override;
  void send_body(std::string_view) override;
  void send_end(const http::Trailers&) override;
  void cancel() override;

 private:
  // Examines the actor's row, and returns the change to store; nullopt: none.
  using Edit = std::optional<keys::Change> (ActorStorage::*)(const keys::StateSnapshot&);

  void dispatch();
  void start_row_edit(RowEdit::Kind, Edit);  // runs the Edit on the actor's stored row
  void on_edit_done(const RowEdit::End&);
  // Records the error to report, and returns nullopt.
  [[nodiscard]] std::optional<keys::Change> fail_edit(std::string why);
  [[nodiscard]] std::optional<keys::Change> change_within_limit(const Document&, const keys::StateSnapshot&);
  void invalidate_actor();

  [[nodiscard]] std::optional<keys::Change> read_value(const keys::StateSnapshot&);
  void start_state_transaction();
  [[nodiscard]] std::optional<keys::Change> save_state(const keys::StateSnapshot&);

  void register_timer_or_reminder();
  void set_timer(Registration);
  [[nodiscard]] std::optional<keys::Change> read_reminder(const keys::StateSnapshot&);
  [[nodiscard]] std::optional<keys::Change> set_reminder(const keys::StateSnapshot&);
  [[nodiscard]] std::optional<keys::Change> remove_reminder(const keys::StateSnapshot&);

  void reply_with(int status, std::string json);
  void reply_error(const Error&);

  Sidecar& sidecar_;
  std::string method_, key_, body_;
  Target target_;
  Encoding encoding_ = Encoding::json;
  std::vector<Operation> operations_;
  bool is_saving_ = false;   // a transaction is in flight
  std::uint64_t stamp_ = 0;  // the version of the state that the transaction in flight writes
  Reminder reminder_;
  bool overwrites_ = true;
  std::string response_body_;   // the JSON body of the response; empty: status 204
  std::optional<Error> error_;  // the error to report if the request failed
  RowEdit row_edit_;
};

}  // namespace ringside::dapr

// Serves /v1/state/{key} at the node that owns the key. The call takes no turn, because an app may make it
// for the key that it is serving.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/store/store.hpp"
#include "daemon/worker/state/key_call.hpp"
#include "daemon/worker/state/state_client.hpp"

namespace ringside::worker {

class StateCall final : public KeyCall, public StateClient::User {
 public:
  StateCall(Context& context, HttpExchange& exchange) : KeyCall(context, exchange) {}
  ~StateCall() override { cancel(); }

  // Without a key the call lists the keys that have state.
  void start(const IncomingRequest&, bool end) override;

  void send_body(std::string_view) override;
  void send_end(const http::Trailers&) override;
  void cancel() override;

  void state_is_here(state::Seen&&) override;
  void store_is_away() override;
  void answer_settled(const state::Settled&) override;
  void ring_moved_while_waiting() override {}

 private:
  enum class Method : std::uint8_t { get, head, put, remove, erase };
  using Page = Result<std::string, api::Problem>;
  using OnPage = std::function<void(const Page&)>;

  [[nodiscard]] static Result<Method, api::Problem> method_of(const http::RequestHead&);
  void run(bool anew);
  [[nodiscard]] bool writes() const { return method_ != Method::get && method_ != Method::head; }
  [[nodiscard]] bool allowed(const state::Seen&) const;
  void reply_settled(state::Version);
  void reply_with(int status, std::string body, std::string_view type, state::Version);
  void list(std::string_view target);

  Method method_ = Method::get;
  std::string key_, callers_, type_, if_match_, if_none_match_;
  Millis lifetime_{};
  std::optional<WallTime> alarm_;
  std::string body_;
  state::ValuePtr value_;
  bool anew_ = false;     // the state was read for this call
  bool differs_ = false;  // the state fails If-Match or If-None-Match
  bool changes_ = false;
  std::string etag_;
  state::Seen seen_;
  std::shared_ptr<OnPage> page_;
};

}  // namespace ringside::worker

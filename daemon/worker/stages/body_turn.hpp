// For routes with `turn: body`: keeps the key's turn from the commit to the end of the response, so that two
// streamed responses of a key do not interleave (decisions/0088).
//
// The turn does not end because the client leaves, for the handler may go on. The rest of the response is then
// read and dropped, for at most the time of a turn.
#pragma once

#include "daemon/worker/stages/gate.hpp"

namespace ringside::worker {

class BodyTurnStage final : public Stage, keys::Lease::Listener {
 public:
  BodyTurnStage(HttpExchange& exchange, const GateStage& gate, TimingStage& timing)
      : Stage(exchange),
        gate_(gate),
        timing_(timing),
        resume_(context_.timers, [this] { exchange_.attempt().more_reply(); }),
        lease_(*context_.leases, *this) {}

  [[nodiscard]] bool blocks_others() const {
    return lease_.is_active() && forwarding_.has_response() && lease_.has_waiting();
  }

  Next on_app() override {
    if (!lease_.is_active()) lease_.inherit(gate_.lease());
    return Next::go;
  }

  // Another attempt takes a new turn.
  Next on_action(const forward::Action& action) override {
    if (leaves_app(action) || std::holds_alternative<forward::SendToApp>(action)) lease_.release();
    return Next::go;
  }

  void on_client_left(std::optional<Instant>& until) override {
    const bool is_replying = forwarding_.is<forward::Replying>();
    if (until || !lease_.is_active() || !exchange_.attempt().active() || !exchange_.body_finished()) return;
    if (!is_replying && !forwarding_.is<forward::AwaitingStore>()) return;
    until = Clock::now() + gate_.length_of_turn();
    if (!is_replying) return;
    exchange_.divert(this);
    resume_.after({});  // the app's connection may be paused for the client; it must not be re-entered here
  }

  Next on_response(Response& response) override {
    if (exchange_.has_client() || response.end || response.head.status == 101) return Next::go;
    timing_.enter(obs::Step::response);  // the stages above do not get this response
    exchange_.divert(this);
    return Next::stop;
  }

  [[nodiscard]] std::optional<std::size_t> backlog() const override { return 0; }
  Next on_response_body(std::string_view) override { return Next::stop; }
  Next on_response_end(const http::Trailers&) override { return on_response_broken(); }
  Next on_response_broken() override {
    exchange_.finish();
    return Next::stop;
  }

  void on_end() override {
    resume_.cancel();
    lease_.release();
  }

 private:
  // An inherited lease never waits, so it gets no events.
  void on_granted(keys::Seen&&) override {}
  void on_store_unavailable() override {}
  void on_settled(const keys::Settled&) override {}

  const GateStage& gate_;
  TimingStage& timing_;
  net::Timer resume_;
  keys::Lease lease_;
};

}  // namespace ringside::worker

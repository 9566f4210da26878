// Serves the calls of /v1/state, /v1/send and /v1/messages in place of the app.
//
// A call with Ringside-Call-Chain belongs to the turn of the chain's last request. Only the member that runs this turn
// knows it, and the app calls that member. So the entry decides whether the call joins the turn, is refused because
// the turn was aborted, or is stored on its own at its key's owner (decisions/0093).
#pragma once

#include "daemon/worker/stages/timing.hpp"
#include "daemon/worker/state/message_call.hpp"
#include "daemon/worker/state/state_call.hpp"

namespace ringside::worker {

class StateApiStage final : public Stage {
 public:
  StateApiStage(HttpExchange& exchange, TimingStage& timing)
      : Stage(exchange),
        timing_(timing),
        state_(exchange),
        messages_(exchange),
        timer_(context_.timers, [this] { resume(); }) {}

  Next on_start() override {
    if (request_.from_member || request_.metadata.callers.empty() || !request_.has_key() ||
        context_.store == nullptr || !request_.http().target.starts_with("/v1/"))
      return Next::go;
    const std::uint64_t ticket = keys::last_ticket(request_.metadata.callers);
    const State state = context_.key_service->with_turn(ticket, [this](keys::Transaction& turn) {
      request_.turn.key = turn.key;
      request_.turn.is_delivery = turn.is_delivery;
    });
    if (state == State::aborted || state == State::unknown)
      return request_.is_read() ? Next::go : answer(turn_aborted(state));
    if (state == State::committed || (!request_.is_send() && request_.turn.key != request_.key))
      return Next::go;

    // The whole body is buffered, so that the call can still be forwarded if the turn ends during its upload.
    request_.turn.ticket = ticket;
    request_.here_only = true;
    exchange_.renew_routing();
    const auto most =
        std::max(static_cast<std::size_t>(context_.config.state.value_max), limits::message_bytes);
    exchange_.request_body().begin(exchange_.body_finished(), most + 1);
    return Next::go;
  }

  Next on_app() override {
    enter_step();
    if (request_.turn.ticket != 0 && !request_.is_read() && await_turn() == Next::stop) return Next::stop;
    request_.is_message_call() ? messages_.serve() : state_.serve();
    return Next::stop;
  }

  // The Downstream must not be re-entered from here.
  Next on_body(std::string_view) override {
    if (forwarding_.is<forward::AwaitingBody>() && exchange_.request_body().room() == 0) timer_.after({});
    return Next::go;
  }

  Next on_body_end() override {
    if (state_.is_active() || messages_.is_active()) enter_step();
    if (!forwarding_.is<forward::AwaitingBody>()) return Next::go;
    resume();
    return Next::stop;
  }

  void on_end() override { timer_.cancel(); }

 private:
  using State = keys::Transaction::State;

  // A change takes no turn. It waits for its body, and then for the store.
  void enter_step() {
    if (!request_.is_read()) timing_.enter(exchange_.body_finished() ? obs::Step::commit : obs::Step::body);
  }

  // Returns Next::go if the call is complete and its turn is still open.
  Next await_turn() {
    if (!exchange_.body_finished() && exchange_.request_body().room() > 0) {
      forwarding_.body_awaited(Clock::now());
      exchange_.set_timer();
      if (forwarding_.awaits_continue()) exchange_.send_continue();
      return Next::stop;
    }
    const State state = context_.key_service->with_turn(request_.turn.ticket, [](keys::Transaction&) {});
    if (state == State::open) return Next::go;
    if (state == State::committing) {
      forwarding_.key_awaited(Clock::now());
      exchange_.set_timer();
      timer_.after(limits::commit_check_pause);
      return Next::stop;
    }
    if (state != State::committed) return answer(turn_aborted(state));
    request_.turn.ticket = 0;
    request_.here_only = false;
    exchange_.renew_routing();
    return act(forwarding_.start(exchange_.facts()));
  }

  void resume() {
    timer_.cancel();
    const forward::Facts facts = exchange_.facts();
    act(forwarding_.is<forward::AwaitingBody>() ? forwarding_.body_ready(facts)
                                                : forwarding_.key_free(facts));
  }

  TimingStage& timing_;
  StateCall state_;
  MessageCall messages_;
  net::Timer timer_;
};

}  // namespace ringside::worker

// Waits for a request's body before the request asks for its key's turn or for a slot at the app, so that a
// stalled upload holds neither. Only what fits in forward.retry.buffer is awaited (decisions/0078).
//
// A turn is the exclusive right to handle a request for a key. A slot is one of the app.max_concurrency
// requests that the app may handle at a time. A stage is request middleware.
#pragma once

#include "daemon/worker/stages/state.hpp"

namespace ringside::worker {

class SmallBodyStage final : public Stage {
 public:
  SmallBodyStage(HttpExchange& exchange, const keys::Turn& turn, TimingStage& timing)
      : Stage(exchange), turn_(turn), timing_(timing), stop_waiting_timer_(context_.timers, [this] {
          if (forwarding_.is<forward::AwaitingBody>()) static_cast<void>(stop_awaiting_body());
        }) {}

  // Called before the request is sent to this node's app.
  Next on_app() override {
    if (exchange_.body_finished() || !turn_.is(keys::Turn::State::idle) || body_is_ready(Clock::now()))
      return Next::go;
    return await_body();
  }

  // Called for each piece of the request body. Calls stop_awaiting_body() through stop_waiting_timer_,
  // because the Downstream must not be re-entered from here.
  Next on_body(std::string_view) override {
    if (!forwarding_.is<forward::AwaitingBody>() || !body_is_ready(Clock::now())) return Next::go;
    if (exchange_.request_body().room() == 0)
      stop_waiting_timer_.after({});
    else if (!stop_waiting_timer_.pending())
      stop_waiting_timer_.after(limits::grpc_end_time);
    return Next::go;
  }

  Next on_body_end() override {
    return forwarding_.is<forward::AwaitingBody>() ? stop_awaiting_body() : Next::go;
  }

  // Called when the request's timer fires.
  Next on_timeout(const forward::Facts& facts) override {
    return forwarding_.is<forward::AwaitingBody>() && body_is_ready(facts.now) ? stop_awaiting_body()
                                                                               : Next::go;
  }

  // Called when the request has ended.
  void on_end() override { stop_waiting_timer_.cancel(); }

 private:
  // Whether the turn can begin although the body is incomplete. It can once the buffer is full. A large body
  // with Expect is not awaited, so that the app can refuse it before it is sent. For gRPC at most one message
  // is awaited, because a streaming client may wait for the response before it sends more.
  [[nodiscard]] bool body_is_ready(Instant now) const {
    const RequestBody& body = exchange_.request_body();
    if (body.room() == 0) return true;
    if (is_grpc_call(exchange_))
      return has_grpc_message(body.kept()) ||
             (body.kept().empty() && now >= exchange_.started() + limits::continue_time);
    const http::Framing& framing = request_.http().framing;
    return forwarding_.awaits_continue() && framing.kind == http::BodyKind::length &&
           framing.length > body.room();
  }

  Next await_body() {
    forwarding_.body_awaited(Clock::now());
    exchange_.set_timer();
    timing_.enter(obs::Step::body);
    if (forwarding_.awaits_continue()) exchange_.ask_for_body(context_.replay_bytes());
    return Next::stop;
  }

  Next stop_awaiting_body() {
    stop_waiting_timer_.cancel();
    return act(forwarding_.body_ready(exchange_.facts()));
  }

  const keys::Turn& turn_;
  TimingStage& timing_;
  net::Timer stop_waiting_timer_;
};

}  // namespace ringside::worker

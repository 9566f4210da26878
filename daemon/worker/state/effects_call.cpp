#include "daemon/worker/state/effects_call.hpp"

#include "daemon/base/text.hpp"

namespace ringside::worker {

void EffectsCall::start(const IncomingRequest& call, bool end) {
  if (call.http().method != "POST")
    return refuse({api::Code::method_not_allowed, "effects must be sent with POST"});
  if (scope_.transaction_id == 0 || scope_.of == keys::Transaction::Of::observer)
    return refuse(
        {.code = api::Code::conflict,
         .detail =
             "effects need a turn, but the call has no Ringside-Call-Chain of a request that is in its turn",
         .remedy = "Make the call from a handler before it responds, and pass on its Ringside-Call-Chain. "
                   "Outside a turn, use the equivalent API call for each effect."});
  if (count_unfinished(1) && end) send_end({});
}

void EffectsCall::send_body(std::string_view) {
  if (is_active() && request_body().received() > limits::effects_body_bytes)
    refuse({.code = api::Code::body_too_large,
            .detail = "a list of effects is limited to " + print_size(limits::effects_body_bytes),
            .remedy = "Split the list, and make several calls in the same turn."});
}

void EffectsCall::send_end(const http::Trailers&) {
  if (!is_active() || is_replying()) return;
  const TurnEffects::Target target{scope_.transaction_id, scope_.key,
                                   scope_.of == keys::Transaction::Of::delivery};
  effects_.apply(target, request_body().kept(), [this](const std::optional<api::Problem>& refusal) {
    if (refusal) return refuse(*refusal);
    if (count_unfinished(-1)) reply_text(202);
  });
}

bool EffectsCall::count_unfinished(int change) {
  using State = keys::Transaction::State;
  const State state =
      context_.key_service->with_turn(scope_.transaction_id, [change](keys::Transaction& turn) {
        if (turn.state == State::open) turn.unfinished_calls += change;
      });
  if (state != State::open) refuse(turn_aborted(state));
  return state == State::open;
}

}  // namespace ringside::worker

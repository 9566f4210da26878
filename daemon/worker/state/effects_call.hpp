// Serves POST /v1/effects, with which a handler adds a list of effects to its turn if they don't fit into the
// Ringside-Effects header.
//
// An effect is an action that the app requests, such as sending a message. A turn is the exclusive right to
// handle a request for a key, and its changes are committed together.
#pragma once

#include "daemon/worker/state/key_call.hpp"
#include "daemon/worker/state/turn_effects.hpp"

namespace ringside::worker {

// The turn counts the call as unfinished until the last effect has been added. So it can't commit a part of the
// list, whether an effect is refused, the caller disconnects, or the handler responds without waiting.
class EffectsCall final : public KeyCall {
 public:
  explicit EffectsCall(HttpExchange& owner) : KeyCall(owner), effects_(context_, request()) {}

  void send_body(std::string_view) override;
  void send_end(const http::Trailers&) override;

 private:
  void start(const IncomingRequest&, bool end) override;
  void cancel() override { effects_.cancel(); }
  // Adds to Transaction::unfinished_calls. Refuses the call and returns false if the turn is no longer open.
  [[nodiscard]] bool count_unfinished(int change);

  TurnEffects effects_;
};

}  // namespace ringside::worker

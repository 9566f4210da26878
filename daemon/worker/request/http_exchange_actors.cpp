// Handles a request for a Dapr actor on the actor's host: the actor's turn and the request's call chain.
#include <functional>
#include <string>
#include <utility>

#include "daemon/base/hex.hpp"
#include "daemon/dapr/document.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/worker/dapr/actor_service.hpp"
#include "daemon/worker/request/http_exchange.hpp"

namespace ringside::worker {

using api::Code;

const dapr::ActorType& HttpExchange::actor_type() const {
  static const dapr::ActorType unknown;
  const auto& actors = context_.view->actors;
  const dapr::ActorType* const type = actors ? actors->type_of(asked_.key) : nullptr;
  return type == nullptr ? unknown : *type;
}

// Calls of one chain have the same Dapr-Reentrancy-Id, which replaces the tickets of Ringside-Call-Chain.
// Returns false if the request was refused because it lacks that field. Only listen.dapr and this node add
// the field, so such a request is from a client whose route lets it choose its key.
bool HttpExchange::join_chain_of_actors() {
  asked_.passport.callers.clear();
  const auto id = http::find(asked_.http().fields, http::Name::dapr_reentrancy_id);
  if (!id) {
    auto refusal = problem(Code::bad_key, "the key belongs to an actor of Dapr");
    refusal.remedy = "Call the actor through listen.dapr, or use a key that does not begin with dapr/.";
    answer(refusal);
    return false;
  }
  if (!actor_type().reentrant) return true;
  asked_.ticket = std::hash<std::string_view>()(*id) | 1;
  asked_.passport.callers = hex(asked_.ticket, 16);
  return true;
}

// Returns false if the request does not go to the app now.
bool HttpExchange::enter_actor(const state::Seen& seen) {
  const std::uint64_t stamp = seen.value == nullptr ? 0 : dapr::stamp_of(seen.value->bytes);
  const bool is_void = asked_.alarm && *asked_.alarm != seen.alarm;
  const auto entry = is_void ? dapr::Actors::Entry::is_void : context_.actors->use([&](dapr::Actors& actors) {
    return actors.enter(asked_.key, asked_.due, stamp, actor_type(), Clock::now());
  });
  switch (entry) {
    case dapr::Actors::Entry::goes: at_actor_ = true; return true;
    case dapr::Actors::Entry::is_void:
      answer(problem(Code::state_differs, "the reminder, timer or deactivation is not due any more"));
      return false;
    case dapr::Actors::Entry::too_deep:
      answer(problem(Code::loop, "the chain of calls has come to the actor " +
                                     std::to_string(actor_type().stack_depth) +
                                     " times (reentrancy.maxStackDepth)"));
      return false;
    case dapr::Actors::Entry::full:
      answer(problem(Code::overloaded,
                     context_.view->name + " hosts " + std::to_string(dapr::Actors::Limits().actors) +
                         " actors, and its app does not deactivate them as fast as new ones come"));
      return false;
    case dapr::Actors::Entry::outdated:
    case dapr::Actors::Entry::too_early: break;
  }
  if (context_.draining) {  // no deactivation starts during a drain
    answer(problem(Code::draining, "this member leaves, and cannot activate the actor anew"));
    return false;
  }
  leave_key_state();
  failed(forward::Outcome::not_executed,
         entry == dapr::Actors::Entry::outdated
             ? "the actor has an outdated state and is being deactivated"
             : "the member is still recording its app's process in the store");
  return false;
}

// The handler may still run, so its instance must not save any more.
void HttpExchange::abandon_actor() {
  if (at_actor_) context_.actors->use([&](dapr::Actors& actors) { actors.lose(asked_.key, Clock::now()); });
}

void HttpExchange::leave_actor(std::optional<int> status) {
  if (!std::exchange(at_actor_, false)) return;
  if (!status && !request_.routing().executed_maybe()) status = 503;  // the SDK never received it
  context_.actors->use(
      [&](dapr::Actors& actors) { actors.leave(asked_.key, asked_.due, status, Clock::now()); });
}

}  // namespace ringside::worker

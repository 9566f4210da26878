#include "daemon/keys/output_gate.hpp"

#include <algorithm>
#include <utility>

namespace ringside::keys {

void OutputGate::remove(AccessId response) {
  std::erase_if(waiting_, [response](const Waiting& each) {
    const auto* const id = std::get_if<AccessId>(&each.what);
    return id != nullptr && *id == response;
  });
}

void OutputGate::open(Key& key, Version stored, std::vector<Event>& events) {
  std::erase_if(waiting_, [&](const Waiting& each) {
    if (each.version.count() > stored.count()) return false;
    if (const auto* const id = std::get_if<AccessId>(&each.what))
      events.emplace_back(Settled{*id, CommitResult::stored, each.version});
    else
      std::get<ActionPtr>(each.what)->run(key, each.version);
    return true;
  });
}

void OutputGate::fail_responses(CommitResult result, const std::string& cause, std::vector<Event>& events) {
  std::erase_if(waiting_, [&](const Waiting& each) {
    const auto* const id = std::get_if<AccessId>(&each.what);
    if (id != nullptr) events.emplace_back(Settled{*id, result, each.version, cause});
    return id != nullptr;
  });
}

void OutputGate::drop_actions(Key& key, bool may_be_stored) {
  for (const Waiting& each : std::exchange(waiting_, {}))
    if (may_be_stored) std::get<ActionPtr>(each.what)->abandon(key, each.version);
}

bool OutputGate::has_responses() const {
  return std::ranges::any_of(waiting_,
                             [](const Waiting& each) { return std::holds_alternative<AccessId>(each.what); });
}

}  // namespace ringside::keys

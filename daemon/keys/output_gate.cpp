#include "daemon/keys/output_gate.hpp"

#include <algorithm>
#include <utility>

namespace ringside::keys {

void OutputGate::remove(AccessId response) {
  std::erase_if(held_outputs_, [response](const HeldOutput& each) {
    const auto* const id = std::get_if<AccessId>(&each.output);
    return id != nullptr && *id == response;
  });
}

void OutputGate::open(Key& key, Version stored, std::vector<Event>& events) {
  std::erase_if(held_outputs_, [&](const HeldOutput& each) {
    if (each.version.count() > stored.count()) return false;
    if (const auto* const id = std::get_if<AccessId>(&each.output))
      events.emplace_back(Settled{*id, CommitResult::stored, each.version});
    else
      std::get<ActionPtr>(each.output)->run(key, each.version);
    return true;
  });
}

void OutputGate::fail_responses(CommitResult result, const std::string& cause, std::vector<Event>& events) {
  std::erase_if(held_outputs_, [&](const HeldOutput& each) {
    const auto* const id = std::get_if<AccessId>(&each.output);
    if (id != nullptr) events.emplace_back(Settled{*id, result, each.version, cause});
    return id != nullptr;
  });
}

void OutputGate::drop_actions(Key& key, bool may_be_stored) {
  for (const HeldOutput& each : std::exchange(held_outputs_, {}))
    if (may_be_stored) std::get<ActionPtr>(each.output)->abandon(key, each.version);
}

bool OutputGate::has_responses() const {
  return std::ranges::any_of(
      held_outputs_, [](const HeldOutput& each) { return std::holds_alternative<AccessId>(each.output); });
}

}  // namespace ringside::keys

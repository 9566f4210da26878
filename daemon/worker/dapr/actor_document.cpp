#include "daemon/worker/dapr/actor_document.hpp"

#include <memory>
#include <utility>

namespace ringside::worker {

void ActorDocument::start(std::string key, bool writes, Edit edit, OnEnd on_end) {
  key_ = std::move(key);
  writes_ = writes;
  edit_ = std::move(edit);
  on_end_ = std::move(on_end);
  run(false);
}

void ActorDocument::run(bool anew) {
  anew_ = anew;
  state::Seen seen;
  switch (
      context_.state->begin(*this, key_, {.takes_turn = false, .reads_only = !writes_, .anew = anew}, seen)) {
    case state::Begun::runs: return state_is_here(std::move(seen));
    case state::Begun::waits: return;
    case state::Begun::queue_full:
    case state::Begun::store_away: return end(End::store_away);
  }
}

// As in StateCall: the store validates a change, but not the decision to change nothing.
void ActorDocument::state_is_here(state::Seen&& seen) {
  auto change = edit_(seen);
  changes_ = change.has_value();
  if (writes_ && !changes_ && !anew_) {
    context_.state->end(*this, key_);
    return run(true);
  }
  if (change) change->over = seen.version;
  switch (context_.state->answer(*this, key_, change ? &*change : nullptr)) {
    case state::Answered::stored: return end(End::done);
    case state::Answered::waits: return;
    case state::Answered::changed:
    case state::Answered::changed_by_own_call: return run(true);
  }
}

void ActorDocument::answer_settled(const state::Settled& settled) {
  const state::Fate fate = settled.fate;
  if (fate == state::Fate::stored) return end(End::done);
  if (fate == state::Fate::refused || !changes_) return run(true);
  problem_ = context_.state->problem_of(settled);
  end(fate == state::Fate::dropped ? End::dropped : End::unconfirmed);
}

void ActorDocument::end(End how) {
  edit_ = nullptr;
  if (const auto told = std::exchange(on_end_, nullptr)) told(how);
}

void ActorDocument::cancel() {
  on_end_ = nullptr;
  if (uses_state()) context_.state->end(*this, key_);
}

std::optional<dapr::Document> document_in(const state::Seen& seen) {
  if (seen.value == nullptr) return dapr::Document();
  if (seen.value->type != dapr::document_type) return std::nullopt;
  return dapr::decode(seen.value->bytes);
}

state::Change change_to(const dapr::Document& document, WallTime now) {
  if (document.empty()) return {.value = state::ValuePtr()};
  const dapr::Reminder* const next = document.next_reminder();
  return {.value = std::make_shared<const state::Value>(
              state::Value{dapr::encode(document), std::string(dapr::document_type)}),
          .lifetime = document.lifetime(now),
          .alarm = next == nullptr ? WallTime{} : next->due()};
}

}  // namespace ringside::worker

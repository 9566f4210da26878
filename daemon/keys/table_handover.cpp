// The part of Table that handles keys moving between members (decisions/0104).
//
// The former owner *releases* a key once it has stopped using it. A *turn* is the right to have the app
// handle a request for the key. A *handoff* request is one for a key that has moved away but isn't released
// yet. A *fence* increments the row's version, so that a late write by the former owner fails.
#include <algorithm>

#include "daemon/keys/table.hpp"

namespace ringside::keys {

// --- at the new owner

void Table::await_release(std::string_view name, std::string former_owner) {
  Key& key = record(name);
  if (std::exchange(key.handover, Handover::awaited) == Handover::fencing)
    awaited_releases_[&key].needs_fence = true;
  awaited_releases_[&key].former_owner = std::move(former_owner);
  end_watches(name);
  update_residence(key);
}

std::string Table::former_owner_of(std::string_view name) const {
  const auto at = awaited_releases_.find(find(name));
  return at == awaited_releases_.end() ? std::string() : at->second.former_owner;
}

void Table::take_over(const ownership::Release& release, Now now) {
  Key& key = begin_use(release.key);
  const auto awaited = std::move(awaited_releases_.at(&key));
  awaited_releases_.erase(&key);
  key.take_over(release.needs_fence || awaited.needs_fence, now, context_);
  end_watches(key.name);
  for (PartType* type : context_.part_types) type->on_take_over(*this, key, now);
  update_residence(key);
  finish_use(key);
}

// --- at the former owner

bool Table::is_in_use(std::string_view name) const {
  const Key* const key = find(name);
  return key != nullptr && key->is_in_use();
}

bool Table::has_caller(std::string_view name, std::string_view callers) const {
  return activity_of(name).queue.find_caller(callers) != nullptr;
}

bool Table::keeps_turn(std::string_view name, std::uint64_t transaction_id) const {
  return std::ranges::any_of(
      activity_of(name).queue.running, [transaction_id](const TurnQueue::Running& run) {
        return run.transaction_id == transaction_id && !run.is_released &&
               run.changed != TurnQueue::Changed::elsewhere && (!run.is_erased || run.has_erased());
      });
}

bool Table::has_client_turn(std::string_view name) const {
  const TurnQueue& queue = activity_of(name).queue;
  return !queue.has_own_delivery && std::ranges::any_of(queue.running, [](const TurnQueue::Running& run) {
    return run.takes_turn && !run.reads_only && !run.is_delivery;
  });
}

void Table::hand_over(Key& key, Instant now, Lane lane) {
  keys_to_release_.try_emplace(&key);
  for (Attachment* each = key.attachments.get(); each != nullptr; each = each->next_.get())
    each->hand_over(now, lane);
  release_if_unused(key);
}

std::optional<Begun> Table::admit_handoff(std::string_view name, const Access& access) {
  Key* const key = find(name);
  if (key == nullptr || !key->is_in_use()) return Begun::moved;
  hand_over(*key, Instant(), Lane::awaited);
  const TurnQueue& queue = activity_of(name).queue;
  const bool has_turn = std::ranges::any_of(queue.running, &TurnQueue::Running::takes_turn);
  const bool may_run = access.takes_turn ? queue.find_caller(access.callers) != nullptr : has_turn;
  if (may_run && !access.awaits_release) return std::nullopt;
  auto& handoffs = keys_to_release_.at(key);
  const auto queued = std::ranges::count(handoffs, access.traffic, &std::pair<AccessId, Traffic>::second);
  if (access.takes_turn && std::cmp_greater_equal(queued, context_.settings.queue_for(access.traffic)))
    return Begun::queue_full;
  handoffs.emplace_back(access.id, access.traffic);
  return Begun::waits;
}

void Table::release_if_unused(const Key& key) {
  const auto at = keys_to_release_.find(&key);
  if (at == keys_to_release_.end() || key.is_in_use()) return;
  for (const auto& handoff : at->second) context_.events.emplace_back(Moved{handoff.first});
  keys_to_release_.erase(at);
  if (key.activity)
    for (TurnQueue::Running& run : key.activity->queue.running) run.is_released = true;
  end_watches(key.name);
  releases_.push_back({key.name, key.has_unstored()});
}

}  // namespace ringside::keys

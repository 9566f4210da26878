// Collects the API calls that the app makes during a turn (while it handles one request for a key) into one
// change. A *part* is the data that one feature keeps in a key's row. An *operation* is one change to a part.
#include "daemon/keys/transaction.hpp"

#include <algorithm>
#include <charconv>
#include <utility>

#include "daemon/base/assert.hpp"
#include "daemon/base/limits.hpp"

namespace ringside::keys {

namespace {

// Returns nullopt if an operation doesn't apply to these parts.
std::optional<Parts> preview_parts(const Parts& parts, const Operations& operations, WallTime now,
                                   PartTypes types) {
  Draft draft{operations, parts, parts, now};
  for (const PartType* type : types)
    if (!type->apply(draft)) return std::nullopt;
  return std::move(draft.parts);
}

}  // namespace

void Transaction::refresh(const Row& row, WallTime now, PartTypes types) {
  if (!change || !change->alarm) snapshot.alarm = row.alarm;
  if (!change || !change->value)
    std::tie(snapshot.version, snapshot.value) = std::pair(row.value_version, row.value_at(now));
  if (keeps_parts || base == row.parts) return;
  const Parts former = std::exchange(base, row.parts);
  for (PartType* const& type : types) {
    if (type->is_fixed_for_turn() || former.find(type->part) == base.find(type->part)) continue;
    // If one of the turn's operations no longer applies, keep the old part. The commit will decide.
    if (const auto parts = change ? preview_parts(base, change->operations, now, {&type, 1}) : base)
      snapshot.parts.set(type->part, parts->find(type->part));
  }
}

Result<void, std::string> Transaction::add(const Edit& edit, RepeatId repeat, WallTime now, PartTypes types) {
  RINGSIDE_ASSERT(state == State::open);
  const auto earlier = std::ranges::find(responses, repeat, &StoredResponse::id);
  snapshot.response = earlier == responses.end() ? nullptr : *earlier;
  std::optional<Change> call = edit(snapshot);
  if (!call) return {};

  usage.resize(types.size());
  for (std::size_t i = 0; i < types.size(); ++i) {
    TurnUsage used = usage[i];
    if (auto limit = types[i]->add_usage(used, call->operations); !limit.empty()) return limit;
  }
  for (std::size_t i = 0; i < types.size(); ++i)
    static_cast<void>(types[i]->add_usage(usage[i], call->operations));

  Change& combined = change ? *change : change.emplace();
  if (call->value) {
    combined.value = snapshot.value = *call->value;
    combined.lifetime = call->lifetime;
    ++snapshot.version.number;
    if (snapshot.value == nullptr && !call->alarm)
      call->alarm = WallTime{};  // a later PUT must not keep the alarm
  }
  if (call->alarm) combined.alarm = snapshot.alarm = *call->alarm;
  if (call->response) responses.push_back(call->response);
  if (auto parts = preview_parts(snapshot.parts, call->operations, now, types))
    snapshot.parts = std::move(*parts);
  combined.operations.append(std::move(call->operations));
  return {};
}

void Transaction::put_first(Operations first) {
  RINGSIDE_ASSERT(state == State::open);
  Change& combined = change ? *change : change.emplace();
  first.append(std::move(combined.operations));
  combined.operations = std::move(first);
}

void merge(Change& response, Change calls) {
  RINGSIDE_ASSERT(!response.value || !calls.value);
  if (calls.value) response.value = calls.value;
  if (!response.lifetime) response.lifetime = calls.lifetime;
  if (!response.alarm && !(response.value && *response.value == nullptr && !calls.value))
    response.alarm = calls.alarm;
  response.operations = std::move(calls.operations);
}

std::uint64_t last_transaction_id(std::string_view callers) {
  const auto last = callers.substr(callers.size() - std::min<std::size_t>(callers.size(), 16));
  std::uint64_t transaction_id = 0;
  std::from_chars(last.data(), last.data() + last.size(), transaction_id, 16);
  return transaction_id;
}

void TransactionTable::close(std::uint64_t transaction_id) {
  const auto at = open_.find(transaction_id);
  RINGSIDE_ASSERT(at != open_.end());
  if (at->second->state != Transaction::State::committed) aborted_.insert(transaction_id);
  open_.erase(at);
  if (aborted_.size() > limits::aborted_turns)
    first_known_id_ = std::max(first_known_id_, aborted_.extract(aborted_.begin()).value() + 1);
}

Transaction::State TransactionTable::find(std::uint64_t transaction_id,
                                          const std::function<void(Transaction&)>& use) const {
  using enum Transaction::State;
  if (const auto at = open_.find(transaction_id); at != open_.end()) {
    use(*at->second);
    return at->second->state;
  }
  if (transaction_id < first_known_id_ || transaction_id >= next_id_) return unknown;
  return aborted_.contains(transaction_id) ? aborted : committed;
}

}  // namespace ringside::keys

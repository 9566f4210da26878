#include "daemon/items/model/items.hpp"

#include <algorithm>

#include "daemon/base/text.hpp"
#include "daemon/keys/key.hpp"

namespace ringside::items {
namespace {

// Storing a row takes about as long as storing this many bytes.
constexpr std::size_t row_overhead_bytes = 1024;
constexpr std::size_t value_overhead_bytes = 32;  // a keys::Value without its text

std::size_t size_of(const ItemChange& change) {
  if (const auto* range = std::get_if<Range>(&change)) return range->start.size() + range->end.size();
  const Put& put = std::get<Put>(change);
  return put.name.size() + (put.content ? put.content->bytes().size() : 0);
}

std::shared_ptr<const Items::Commit> make_commit(keys::Version version, std::vector<ItemChange> changes) {
  Items::Commit commit{version, std::move(changes)};
  commit.rows = commit.changes.size();
  std::size_t ranges = 0;
  for (const ItemChange& change : commit.changes) {
    const Put* const put = std::get_if<Put>(&change);
    commit.bytes += sizeof(ItemChange) + size_of(change);
    if (put != nullptr && put->content) commit.bytes += value_overhead_bytes + put->content->type().size();
    if (put == nullptr) ++ranges;
  }
  commit.rows += ranges * rows_per_range(ranges);
  return std::make_shared<const Items::Commit>(std::move(commit));
}

// Returns Items::callers as it is after the commit.
auto callers_after(const Items& before, const keys::Commit& commit) {
  decltype(Items::callers) callers;
  for (const keys::TurnQueue::Running& run : commit.key.activity->queue.running) {
    if (!run.is_one_of_callers(commit.change.callers)) continue;
    const auto earlier =
        std::ranges::find(before.callers, run.transaction_id, [](const auto& each) { return each.first; });
    callers.emplace_back(run.transaction_id,
                         earlier != before.callers.end() ? earlier->second : before.version());
  }
  return callers;
}

}  // namespace

// --- ranges

Range Range::of_prefix(std::string_view prefix) {
  return {std::string(prefix), std::string(prefix).append(after_all_names)};
}

Range Range::intersection(const Range& other) const {
  return {std::max(start, other.start), std::min(end, other.end)};
}

// No string lies between a name and that name followed by NUL.
Range Range::beyond(std::string_view name, bool reverse) const {
  return intersection(reverse ? Range{.end = std::string(name)} : Range{.start = std::string(name) + '\0'});
}

std::size_t rows_per_range(std::size_t ranges) {
  constexpr std::size_t fewest = 10;  // so that deleting many tiny ranges leaves no tombstones
  return std::max(limits::item_commit_deletes / std::max<std::size_t>(ranges, 1), fewest);
}

// --- overlays

void Overlay::add(std::span<const ItemChange> changes) {
  for (const ItemChange& change : changes) {
    if (const auto* range = std::get_if<Range>(&change))
      delete_range(*range);
    else if (const Put& put = std::get<Put>(change); within_.contains(put.name))
      items_.insert_or_assign(put.name, put.content);
  }
}

void Overlay::delete_range(Range range) {
  if (range.intersection(within_).empty()) return;
  items_.erase(items_.lower_bound(range.start), items_.lower_bound(range.end));
  auto other = deleted_.upper_bound(range.start);
  if (other != deleted_.begin() && std::prev(other)->second >= range.start) --other;
  for (; other != deleted_.end() && other->first <= range.end; other = deleted_.erase(other))
    range = {std::min(range.start, other->first), std::max(range.end, other->second)};
  deleted_.emplace(std::move(range.start), std::move(range.end));
}

bool Overlay::hides(std::string_view name) const {
  const auto next = deleted_.upper_bound(name);
  return items_.contains(name) || (next != deleted_.begin() && name < std::prev(next)->second);
}

Range Overlay::skip_deleted(Range range, bool reverse) const {
  const auto next = reverse ? deleted_.lower_bound(range.end) : deleted_.upper_bound(range.start);
  if (next == deleted_.begin()) return range;
  const auto& [start, end] = *std::prev(next);
  if (reverse && end >= range.end) range.end = start;
  if (!reverse && end > range.start) range.start = end;
  return range;
}

// --- the part

bool Items::builds_on(keys::Version in_store) const {
  return in_store == stored || std::ranges::any_of(unstored, [in_store](const auto& commit) {
           return commit->version == in_store;
         });
}

bool Items::follows_from(keys::Version seen, std::uint64_t transaction_id) const {
  return seen == version() || std::ranges::any_of(callers, [&](const auto& each) {
           return each.first == transaction_id && each.second <= seen;
         });
}

std::size_t Items::cached_bytes() const {
  std::size_t bytes = sizeof(*this);
  for (const auto& commit : unstored) bytes += sizeof(Commit) + commit->bytes;
  return bytes;
}

std::size_t Items::write_overhead() const {
  std::size_t rows = 0;
  for (const auto& commit : unstored) rows += commit->rows;
  return rows * row_overhead_bytes;
}

keys::PartPtr Items::trimmed(const keys::Parts&, keys::Version confirmed) const {
  const auto later =
      std::ranges::find_if(unstored, [&](const auto& each) { return each->version > confirmed; });
  if (later == unstored.begin()) return this;
  boost::intrusive_ptr<Items> rest(new Items);
  rest->stored = (*std::prev(later))->version;
  rest->unstored.assign(later, unstored.end());
  rest->callers = callers;
  return rest;
}

// --- commits

bool ItemsType::apply(keys::Draft& draft) const {
  if (draft.commit == nullptr) return true;
  const keys::Change& change = draft.commit->change;
  const auto changes = draft.operations.of<ItemChange>();
  if (changes.empty() && !change.erases && change.preconditions.empty()) return true;

  const ItemsPtr before = draft.before.get<Items>();
  for (const ItemsWereRead& read : change.preconditions.of<ItemsWereRead>())
    if (before && !before->follows_from(read.version, draft.commit->request.transaction_id)) return false;

  // A handler that has erased its key may still send notifications, but must not bring back the key's data.
  const auto stores = [](const ItemChange& each) {
    return std::holds_alternative<Put>(each) && std::get<Put>(each).content;
  };
  if (draft.commit->request.has_erased() && std::ranges::any_of(changes, stores)) return false;

  std::vector<ItemChange> all;
  if (change.erases && before) all.emplace_back(Range());
  all.insert(all.end(), changes.begin(), changes.end());
  if (all.empty()) return true;
  boost::intrusive_ptr<Items> after(before ? new Items(*before) : new Items);
  after->callers = callers_after(*after, *draft.commit);
  after->unstored.push_back(make_commit(draft.version, std::move(all)));
  draft.set(ItemsPtr(after));
  return true;
}

std::string ItemsType::add_usage(keys::TurnUsage& used, const keys::Operations& operations) const {
  for (const ItemChange& change : operations.of<ItemChange>()) {
    ++used.count;
    used.bytes += size_of(change);
  }
  if (used.count > limits::turn_item_changes)
    return "make at most " + std::to_string(limits::turn_item_changes) + " changes to items";
  if (used.bytes > limits::turn_item_bytes)
    return "put at most " + print_size(limits::turn_item_bytes) + " into items";
  return {};
}

}  // namespace ringside::items

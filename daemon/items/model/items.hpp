// Items are a key's ordered collection of named values (decisions/0124). They can be far too many for memory, so
// the key's row only holds the changes that the store doesn't have yet. A read combines those with the store's
// rows, as an LSM tree combines its memtable with its files. Pure: no clock, I/O or threads.
//
// A *turn* is the time during which the app handles one request for a key. Its changes are committed together.
#pragma once

#include <map>
#include <variant>

#include "daemon/items/limits.hpp"
#include "daemon/keys/part_type.hpp"

namespace ringside::items {

// Sorts after every name, because UTF-8 never contains this byte.
inline constexpr std::string_view after_all_names = "\xff";

// The names from `start` up to but not including `end`, in the order of their bytes.
struct Range {
  std::string start{}, end{after_all_names};

  [[nodiscard]] static Range of_prefix(std::string_view prefix);
  [[nodiscard]] bool empty() const { return start >= end; }
  [[nodiscard]] bool contains(std::string_view name) const { return name >= start && name < end; }
  [[nodiscard]] Range intersection(const Range&) const;
  // What remains to be read after this name, going up or (with `reverse`) down.
  [[nodiscard]] Range beyond(std::string_view name, bool reverse) const;
  friend bool operator==(const Range&, const Range&) = default;
};

// How many rows a write deletes from each of its ranges. It marks the rest as deleted.
[[nodiscard]] std::size_t rows_per_range(std::size_t ranges);

struct Put {
  std::string name;
  keys::ValuePtr content;  // null: deletes the item
};
// The operation of this feature. A Range deletes all items in it.
using ItemChange = std::variant<Put, Range>;

// The net effect of a sequence of changes.
class Overlay {
 public:
  // Ignores changes to items outside of `within`, which saves a read from copying them.
  explicit Overlay(Range within = {}) : within_(std::move(within)) {}

  void add(std::span<const ItemChange>);

  // The items that were put or deleted by name since any range around them was deleted. Null: deleted.
  [[nodiscard]] const std::map<std::string, keys::ValuePtr, std::less<>>& items() const { return items_; }
  // The deleted ranges, as a map from start to end. They neither overlap nor touch.
  [[nodiscard]] const std::map<std::string, std::string, std::less<>>& deleted() const { return deleted_; }
  [[nodiscard]] bool hides(std::string_view name) const;  // whether the store's item of this name is outdated
  // Returns the range without a deleted part at its start, or (with `reverse`) at its end.
  [[nodiscard]] Range skip_deleted(Range, bool reverse) const;

 private:
  void delete_range(Range);

  Range within_;
  std::map<std::string, keys::ValuePtr, std::less<>> items_;
  std::map<std::string, std::string, std::less<>> deleted_;
};

// The part of a key's row. Its versions are those of the row, as of the commits that changed items.
struct Items final : keys::Part {
  struct Commit {
    keys::Version version;
    std::vector<ItemChange> changes;
    std::size_t bytes = 0,
                rows = 0;  // the memory of `changes`, and the most rows that they touch in the store
  };

  keys::Version stored{};                               // the last commit that the store has confirmed
  std::vector<std::shared_ptr<const Commit>> unstored;  // the later ones, oldest first

  // The running requests whose own calls have made the latest commits, as when a handler calls its own key. Each
  // transaction id comes with the version before the first of those commits.
  std::vector<std::pair<std::uint64_t, keys::Version>> callers;

  [[nodiscard]] keys::Version version() const { return unstored.empty() ? stored : unstored.back()->version; }
  // Whether the store's items at this version, with `unstored` applied to them, are the items of this part.
  [[nodiscard]] bool builds_on(keys::Version in_store) const;

  // Whether nothing but this request's own calls has changed the items since they were at the version `seen`.
  [[nodiscard]] bool follows_from(keys::Version seen, std::uint64_t transaction_id) const;

  [[nodiscard]] std::size_t cached_bytes() const override;
  [[nodiscard]] std::size_t write_overhead() const override;
  [[nodiscard]] keys::PartPtr trimmed(const keys::Parts&, keys::Version) const override;
};
using ItemsPtr = boost::intrusive_ptr<const Items>;  // null: the key has never had items

// The precondition of a turn that has read items: nobody else may have changed them since this version.
struct ItemsWereRead {
  keys::Version version;
};

class ItemsType final : public keys::PartType {
 public:
  ItemsType() : PartType(type_tag<Items>) {}

  // A turn sees the items of the same moment as its value.
  [[nodiscard]] bool is_fixed_for_turn() const override { return true; }
  // Does nothing in a preview, because a read takes the turn's changes straight from its transaction.
  [[nodiscard]] bool apply(keys::Draft&) const override;
  [[nodiscard]] std::string add_usage(keys::TurnUsage&, const keys::Operations&) const override;
};

}  // namespace ringside::items

// The reference model of a key's items, which is an ordered map, and random changes and reads of it. It shares no code
// with the daemon's items.
#pragma once

#include <span>

#include "tests/simulator/http.hpp"

namespace ringside::simulator {

using ItemMap = std::map<std::string, std::string>;  // the text of each item, by its name

struct ItemRange {
  std::string prefix{}, start{}, end{};  // empty: no such bound

  [[nodiscard]] bool contains(const std::string& name) const;
};

struct ItemChange {
  enum class Kind : std::uint8_t { put, remove, remove_range } kind;
  std::string name{}, text{};
  ItemRange range{};

  [[nodiscard]] std::string as_effect() const;
};
using ItemChanges = std::vector<ItemChange>;

void apply_changes(ItemMap&, std::span<const ItemChange>);
// The API call that makes these changes: a PUT or DELETE for a single one, and otherwise a POST.
[[nodiscard]] HttpMessage call_for(const std::string& key, std::span<const ItemChange>);

struct ItemRead {
  enum class Kind : std::uint8_t { one, by_names, page, count } kind;
  std::vector<std::string> names{};
  ItemRange range{};
  std::string after{};
  std::size_t limit = 0;
  bool reverse = false, names_only = false;

  [[nodiscard]] std::string target(const std::string& key) const;
  // Whether this is the right response for these items. A page `may_end_early` if they changed during the read.
  [[nodiscard]] bool is_answered_by(const HttpMessage&, const ItemMap&, bool may_end_early = false) const;
  // Moves on to the page that follows the response, and returns its link. Empty: there is none.
  std::string advance(const HttpMessage&);
};

// Random changes never touch this item, so a story can use it for its own bookkeeping.
inline const std::string reserved_item = "0";

// Every put has `text`. With `bulk`, the changes sometimes put that many items, or delete them as a range.
[[nodiscard]] ItemChanges draw_item_changes(Rng&, const std::string& text, std::size_t bulk);
[[nodiscard]] ItemRead draw_item_read(Rng&);

}  // namespace ringside::simulator

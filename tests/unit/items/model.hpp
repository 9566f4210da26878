// Random changes and reads of items, and their effect on a std::map, which the tests use as the reference.
#pragma once

#include <algorithm>
#include <array>
#include <catch2/catch.hpp>
#include <set>

#include "daemon/base/rng.hpp"
#include "daemon/items/model/scan.hpp"

namespace ringside::items::reference {

using Map = std::map<std::string, std::string>;  // contents by name
using List = std::vector<std::pair<std::string, std::string>>;
using Changes = std::vector<ItemChange>;

inline ItemChange put_of(std::string name, std::string_view content) {
  return Put{std::move(name), keys::Value::make(content, "text/plain")};
}

inline ItemChange removal(std::string name) {
  return Put{std::move(name), nullptr};
}

// One to three characters, so that names are often equal, adjacent or prefixes of each other. "ä" sorts last by
// its bytes, but not by most collations, nor if bytes are taken to be signed.
inline std::string random_name(Rng& rng) {
  std::string name;
  for (auto left = 1 + rng.below(3); left > 0; --left)
    name += std::array{"B", "a", "z", "\xc3\xa4"}[rng.below(4)];
  return name;
}

inline Range random_range(Rng& rng) {
  if (rng.chance(1, 2)) return Range::of_prefix(rng.chance(1, 8) ? "" : random_name(rng));
  return {random_name(rng), random_name(rng)};  // half of these are empty
}

inline Changes random_changes(Rng& rng, std::size_t count) {
  Changes changes;
  while (changes.size() < count) {
    std::string name = random_name(rng);
    changes.push_back(rng.chance(1, 12)  ? ItemChange(random_range(rng))
                      : rng.chance(1, 5) ? removal(name)
                                         : put_of(name, std::to_string(rng.below(100'000))));
  }
  return changes;
}

inline ItemRead random_read(Rng& rng) {
  if (rng.chance(1, 4)) {
    const std::set<std::string> names{random_name(rng), random_name(rng), random_name(rng)};
    return {{*names.begin(), *names.rbegin() + '\0'}, {names.begin(), names.end()}};
  }
  return {.range = rng.chance(1, 2) ? Range() : random_range(rng),
          .wants = static_cast<ItemRead::Wants>(rng.below(3)),
          .limit = 1 + rng.below(10),
          .reverse = rng.chance(1, 2)};
}

inline Map changed(Map map, const Changes& changes) {
  for (const ItemChange& change : changes) {
    if (const auto* range = std::get_if<Range>(&change))
      std::erase_if(map,
                    [&](const auto& item) { return item.first >= range->start && item.first < range->end; });
    else if (const Put& each = std::get<Put>(change); each.content)
      map[each.name] = each.content->bytes();
    else
      map.erase(each.name);
  }
  return map;
}

// Regardless of the read's limit.
inline List selected(const Map& map, const ItemRead& read) {
  List list;
  for (const auto& item : map)
    if (read.names.empty() ? item.first >= read.range.start && item.first < read.range.end
                           : std::ranges::count(read.names, item.first) > 0)
      list.emplace_back(item);
  if (read.reverse) std::ranges::reverse(list);
  return list;
}

// An item without its content is listed with its size.
inline List listed(const Scan& scan) {
  List list;
  for (const Item& item : scan.items())
    list.emplace_back(item.name,
                      item.content ? std::string(item.content->bytes()) : std::to_string(item.bytes));
  return list;
}

inline void check_result(const Scan& scan, const Map& map) {
  const ItemRead& read = scan.read();
  List wanted = selected(map, read);
  if (read.wants == ItemRead::Wants::count) {
    REQUIRE(scan.count() == wanted.size());
    return;
  }
  REQUIRE(scan.has_more() == (wanted.size() > read.limit));
  wanted.resize(std::min(wanted.size(), read.limit));
  if (read.wants == ItemRead::Wants::names)
    for (auto& item : wanted) item.second = std::to_string(item.second.size());
  REQUIRE(listed(scan) == wanted);
}

}  // namespace ringside::items::reference

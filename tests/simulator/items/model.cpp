#include "tests/simulator/items/model.hpp"

#include <algorithm>
#include <array>

#include "daemon/json/text.hpp"
#include "proto/http/message.hpp"

namespace ringside::simulator {
namespace {

using ItemList = std::vector<std::pair<std::string, std::string>>;

// There are few names, so that changes collide, and some are prefixes of others. The items of a bulk put are
// "m/10000", "m/10001" and so on. A commit deletes the first 1,000 of them itself, and a tombstone hides the rest.
const std::array<std::string, 12> item_names{"a",       "a/1",      "a/2",     "a b", "b", "m/10000",
                                             "m/11010", "m/11010+", "m/11090", "n",   "z", "\xc3\xa4"};

const std::string& draw_name(Rng& rng) {
  return item_names[rng.below(item_names.size())];
}

// The range always has a lower bound, which excludes reserved_item.
ItemRange draw_range(Rng& rng) {
  ItemRange range;
  if (rng.chance(1, 2)) range.prefix = std::array{"a", "a/", "m/", "m/110"}[rng.below(4)];
  if (range.prefix.empty() || rng.chance(1, 4)) range.start = draw_name(rng);
  if (rng.chance(1, 2)) range.end = std::max(range.start, draw_name(rng));
  return range;
}

std::string query_of(const ItemRange& range) {
  return "?prefix=" + http::percent_encode(range.prefix) + "&start=" + http::percent_encode(range.start) +
         (range.end.empty() ? "" : "&end=" + http::percent_encode(range.end));
}

std::string json_field(std::string_view object, std::string_view name) {
  const std::string_view value = json::member(json::members_of(object).value_or(json::Members()), name);
  return json::string_of(value).value_or(std::string(value));
}

// Each name comes with the entry's field `content`.
ItemList entries_of(const HttpMessage& page, std::string_view content) {
  ItemList entries;
  const std::string list = json_field(page.body, "items");
  for (const std::string_view entry : json::elements_of(list).value_or(std::vector<std::string_view>()))
    entries.emplace_back(json_field(entry, "name"), json_field(entry, content));
  return entries;
}

// All items that the read selects, in its order and regardless of its limit.
ItemList selected_by(const ItemRead& read, const ItemMap& items) {
  ItemList list;
  for (const auto& [name, text] : items) {
    const bool follows = read.after.empty() || (read.reverse ? name < read.after : name > read.after);
    if (read.names.empty() ? follows && read.range.contains(name) : std::ranges::count(read.names, name) > 0)
      list.emplace_back(name, read.names_only ? std::to_string(text.size()) : text);
  }
  if (read.reverse) std::ranges::reverse(list);
  return list;
}

}  // namespace

bool ItemRange::contains(const std::string& name) const {
  return name.starts_with(prefix) && name >= start && (end.empty() || name < end);
}

// --- changes

std::string ItemChange::as_effect() const {
  const auto quoted = [](const std::string& raw) { return json::in_ascii(json::quoted(raw)); };
  if (kind == Kind::put) return R"({"put":)" + quoted(name) + R"(,"text":)" + quoted(text) + "}";
  if (kind == Kind::remove) return R"({"delete":)" + quoted(name) + "}";
  return R"({"delete_range":{"prefix":)" + quoted(range.prefix) + R"(,"start":)" + quoted(range.start) +
         (range.end.empty() ? "" : R"(,"end":)" + quoted(range.end)) + "}}";
}

void apply_changes(ItemMap& items, std::span<const ItemChange> changes) {
  for (const ItemChange& change : changes) {
    if (change.kind == ItemChange::Kind::put)
      items[change.name] = change.text;
    else if (change.kind == ItemChange::Kind::remove)
      items.erase(change.name);
    else
      std::erase_if(items, [&](const auto& item) { return change.range.contains(item.first); });
  }
}

HttpMessage call_for(const std::string& key, std::span<const ItemChange> changes) {
  const std::string path = "/v1/items/" + key;
  if (changes.size() > 1) {
    std::string list;
    for (const ItemChange& change : changes) list += (list.empty() ? "[" : ",") + change.as_effect();
    return {"POST", path, {}, list + "]"};
  }
  const ItemChange& change = changes.front();
  if (change.kind == ItemChange::Kind::remove_range) return {"DELETE", path + query_of(change.range)};
  const std::string item = path + "/" + http::percent_encode(change.name);
  if (change.kind == ItemChange::Kind::remove) return {"DELETE", item};
  return {"PUT", item, {{"content-type", "text/plain"}}, change.text};
}

ItemChanges draw_item_changes(Rng& rng, const std::string& text, std::size_t bulk) {
  using enum ItemChange::Kind;
  ItemChanges changes;
  if (bulk > 0 && rng.chance(1, 6))
    for (std::size_t i = 0; i < bulk; ++i) changes.push_back({put, "m/" + std::to_string(10'000 + i), text});
  else if (bulk > 0 && rng.chance(1, 4))
    changes.push_back({.kind = remove_range, .range = {.prefix = "m/"}});
  for (auto left = 1 + rng.below(4); left > 0; --left) {
    if (rng.chance(3, 4))
      changes.push_back({rng.chance(3, 4) ? put : remove, draw_name(rng), text + "." + std::to_string(left)});
    else
      changes.push_back({.kind = remove_range, .range = draw_range(rng)});
  }
  return changes;
}

// --- reads

std::string ItemRead::target(const std::string& key) const {
  std::string path = "/v1/items/" + key;
  if (kind == Kind::one) return path + "/" + http::percent_encode(names.front());
  for (const std::string& name : names)
    path += (&name == &names.front() ? "?name=" : "&name=") + http::percent_encode(name);
  if (kind == Kind::by_names) return path;
  if (kind == Kind::count) return path + query_of(range) + "&count=true";
  return path + query_of(range) + "&limit=" + std::to_string(limit) + (reverse ? "&reverse=true" : "") +
         (names_only ? "&names_only=true" : "");
}

bool ItemRead::is_answered_by(const HttpMessage& response, const ItemMap& items, bool may_end_early) const {
  ItemList wanted = selected_by(*this, items);
  if (kind == Kind::one)
    return wanted.empty() ? response.status == 404
                          : response.status == 200 && response.body == wanted.front().second;
  if (response.status != 200) return false;
  if (kind == Kind::count) return json_field(response.body, "count") == std::to_string(wanted.size());
  const ItemList got = entries_of(response, names_only ? "bytes" : "text");
  if (kind == Kind::by_names) return got == wanted;
  if (json_field(response.body, "next") == "null") return got == wanted && got.size() <= limit;
  if (!may_end_early && (got.size() < limit || wanted.size() <= limit)) return false;
  wanted.resize(std::min({wanted.size(), got.size(), limit}));
  return !got.empty() && got == wanted;
}

std::string ItemRead::advance(const HttpMessage& response) {
  const std::string link = json_field(response.body, "next");
  if (kind != Kind::page || !link.starts_with('/')) return {};
  const ItemList entries = entries_of(response, "type");
  if (entries.empty()) return {};
  after = entries.back().first;
  return link;
}

ItemRead draw_item_read(Rng& rng) {
  using enum ItemRead::Kind;
  ItemRead read{std::array{one, by_names, page, page, page, count}[rng.below(6)]};
  if (read.kind == one) read.names = {draw_name(rng)};
  if (read.kind == by_names) read.names = {draw_name(rng), draw_name(rng), draw_name(rng), draw_name(rng)};
  if (read.names.empty() && rng.chance(1, 2)) read.range = draw_range(rng);
  if (read.kind != page) return read;
  read.limit = std::array<std::size_t, 4>{1, 2, 5, 30}[rng.below(4)];
  read.reverse = rng.chance(1, 2);
  read.names_only = rng.chance(1, 5);
  return read;
}

}  // namespace ringside::simulator

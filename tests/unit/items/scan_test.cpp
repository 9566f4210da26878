// Overlay and Scan, compared with a std::map.
#include "tests/unit/items/model.hpp"

namespace ringside::items::scan_test {
namespace {

using namespace reference;

// Plays the store. A row whose content is "deleted" is waiting to be purged.
Fetched fetch_from(const Map& rows, const Fetch& fetch, std::int64_t version = 1,
                   std::size_t most_rows = 1000) {
  List found = selected(rows, {.range = fetch.range, .names = fetch.names, .reverse = fetch.reverse});
  Fetched fetched{keys::Version{version}};
  if (const std::size_t most = std::min(fetch.rows, most_rows); fetch.names.empty() && found.size() >= most) {
    found.resize(most);
    fetched.stopped_at = found.back().first;
  }
  fetched.deleted_rows = std::erase_if(found, [](const auto& row) { return row.second == "deleted"; });
  for (const auto& [name, content] : found)
    fetched.items.push_back({name, "text/plain", content.size(),
                             fetch.with_content ? keys::Value::make(content, "text/plain") : nullptr});
  return fetched;
}

Overlay overlay_of(const Changes& changes, const Range& within = {}) {
  Overlay overlay(within);
  overlay.add(changes);
  return overlay;
}

// Returns the number of fetches.
int complete(Scan& scan, const Map& rows, std::int64_t version = 1, std::size_t most_rows = 1000) {
  int fetches = 0;
  for (; const auto fetch = scan.next(); ++fetches) scan.take(fetch_from(rows, *fetch, version, most_rows));
  return fetches;
}

Map numbered(int count, const std::string& content) {
  Map rows;
  for (int i = 0; i < count; ++i) rows["m" + std::to_string(10'000 + i)] = content;
  return rows;
}

}  // namespace

TEST_CASE("a range has the names with its prefix, and continues exactly after a name") {
  const Range range = Range::of_prefix("ab");
  for (const char* name : {"ab", "ab\x01", "abz", "ab\xf4\x8f\xbf\xbf"}) CHECK(range.contains(name));
  for (const char* name : {"a", "aa\xf4\x8f\xbf\xbf", "ac"}) CHECK_FALSE(range.contains(name));
  CHECK_FALSE(range.beyond("abc", false).contains("abc"));
  CHECK(range.beyond("abc", false).contains("abc\x01"));
  CHECK(range.beyond("abc", true) == Range{"ab", "abc"});
  CHECK(range.beyond("a", false) == range);
  CHECK(range.beyond("b", false).empty());
}

TEST_CASE("an overlay has the net effect of its changes, and its deleted ranges neither overlap nor touch") {
  Rng rng(1);
  for (int round = 0; round < 1000; ++round) {
    const Map stored = changed({}, random_changes(rng, 60));
    const Changes changes = random_changes(rng, rng.below(60));
    const Overlay overlay = overlay_of(changes);

    Changes net;
    std::optional<std::string> last_end;
    for (const auto& [start, end] : overlay.deleted()) {
      REQUIRE((last_end < start && start < end));
      last_end = end;
      net.emplace_back(Range{start, end});
    }
    Map visible = stored;
    std::erase_if(visible, [&](const auto& item) { return overlay.hides(item.first); });
    for (const auto& [name, content] : overlay.items()) {
      net.emplace_back(Put{name, content});
      if (content) visible.emplace(name, content->bytes());
    }
    REQUIRE(changed(stored, net) == changed(stored, changes));
    REQUIRE(visible == changed(stored, changes));
  }
}

TEST_CASE("a scan merges the store's rows with an overlay, however few rows a fetch returns") {
  Rng rng(2);
  for (int round = 0; round < 4000; ++round) {
    CAPTURE(round);
    const bool is_store_empty = rng.chance(1, 10);
    Map stored = changed({}, random_changes(rng, is_store_empty ? 0 : 60)), rows = stored;
    for (auto left = rng.below(20); left > 0; --left) rows.emplace(random_name(rng), "deleted");
    const Changes changes = random_changes(rng, rng.below(30));
    const ItemRead read = random_read(rng);
    Scan scan(read, overlay_of(changes, read.range), is_store_empty);
    const int fetches = complete(scan, rows, 1, 1 + rng.below(20));
    REQUIRE((fetches == 0 || !is_store_empty));
    check_result(scan, changed(stored, changes));
  }
}

TEST_CASE("a scan fetches nothing that the overlay has replaced or deleted") {
  const Changes changes{Range::of_prefix("m"), put_of("m1", "new")};
  for (const ItemRead& read :
       {ItemRead{Range::of_prefix("m")}, ItemRead{.range = Range::of_prefix("m"), .reverse = true},
        ItemRead{.names = {"m1", "m2"}}}) {
    const Scan scan(read, overlay_of(changes));
    CHECK_FALSE(scan.next());
    CHECK(listed(scan) == List{{"m1", "new"}});
  }
}

TEST_CASE("a scan passes many deleted rows in few fetches") {
  Map rows = numbered(3000, "deleted");
  rows["z"] = "last";
  Scan scan({.limit = 1}, Overlay());
  CHECK(complete(scan, rows, 1, limits::item_statement_rows) <= 6);
  CHECK(listed(scan) == List{{"z", "last"}});
}

TEST_CASE("a page ends with the item that exceeds its size") {
  Scan scan({}, Overlay());
  complete(scan, numbered(7, std::string(limits::item_bytes, 'x')));
  CHECK(scan.items().size() == limits::item_page_bytes / limits::item_bytes + 1);
  CHECK(scan.has_more());
}

TEST_CASE("a page ends early if the items change between two fetches") {
  Scan scan({.limit = 5}, Overlay());
  scan.take(fetch_from(numbered(9, "old"), *scan.next(), 1, 2));
  complete(scan, numbered(9, "new"), 2);
  CHECK(listed(scan) == List{{"m10000", "old"}, {"m10001", "old"}});
  CHECK(scan.has_more());
}

TEST_CASE("a page is from one moment, even if its first fetch finds only deleted rows") {
  Map rows = numbered(9, "deleted");
  Scan scan({.limit = 2}, Overlay());
  scan.take(fetch_from(rows, *scan.next()));
  rows["a"] = rows["z"] = "one commit";
  complete(scan, rows, 2);
  CHECK(listed(scan) == List{{"a", "one commit"}, {"z", "one commit"}});
}

TEST_CASE("a scan gets past many deleted rows even if the items change all the time") {
  Map rows = numbered(10'000, "deleted");
  rows["z"] = "last";
  Scan scan({.limit = 1}, Overlay());
  for (int version = 1; version < 20 && scan.next(); ++version)
    scan.take(fetch_from(rows, *scan.next(), version, limits::item_statement_rows));
  CHECK(listed(scan) == List{{"z", "last"}});
}

}  // namespace ringside::items::scan_test

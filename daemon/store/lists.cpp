// Paginated listings of keys and alarms, for both engines. Expired rows are
// filtered out here rather than in SQL, because there may be millions of them and a single page must not scan
// them all.
#include <algorithm>
#include <map>

#include "daemon/base/limits.hpp"
#include "daemon/store/engines.hpp"

namespace ringside::store {
namespace {

// Selects the keys that begin with `prefix` and come after `after`. The two lower bounds are merged, because
// SQLite uses only one of them to search an index.
struct KeyRange {
  KeyRange(std::string_view prefix, std::string_view after) : from(key_text(prefix)), until(from + "\x7f") {
    // Space sorts before any character of an encoded key.
    if (!after.empty()) from = std::max(from, key_text(after) + " ");
  }
  static std::string sql(const std::string& key) {
    return " WHERE " + key + " >= $1 AND " + key + " < $2 ORDER BY " + key + " LIMIT $3";
  }

  std::string from, until;
};

ListedKey listed_key_of(const ResultRow& row) {
  const bool has_value = !row.is_null(1);
  return {.key = key_of(row.text(0)),
          .version = {row.number(has_value && row.number(2) == 0 ? 3 : 2)},  // else the row's version
          .bytes = has_value ? row.number(1) : 0,
          .type = std::string(has_value ? row.text(4) : ""),
          .expires = has_value ? row.time(5) : WallTime(),
          .alarm = row.time(6),
          .changed = row.time(7)};
}

// Merges the encoded keys of the first rows that apps have written into a page. The result ends where the first of
// the two lists does, because keys may be missing after that.
Page<ListedKey> merge_keys(Page<ListedKey> page, std::vector<std::string> written, int most) {
  std::ranges::sort(written);
  std::optional<std::string> end;
  if (std::ssize(written) >= most) end = written[static_cast<std::size_t>(most) - 1];
  if (page.last && (!end || key_text(page.last->key) < *end)) end = key_text(page.last->key);

  std::map<std::string, ListedKey> all;
  for (const ListedKey& each : page.items) all.emplace(key_text(each.key), each);
  for (const std::string& each : written) all.try_emplace(each, ListedKey{key_of(each)});
  page = {};
  for (auto& [text, each] : all)
    if ((!end || text <= *end) && std::ssize(page.items) < most) page.items.push_back(std::move(each));
  if (std::ssize(page.items) == most)
    page.last = page.items.back();
  else if (end)
    page.last = ListedKey{key_of(*end)};
  return page;
}

}  // namespace

Answer<Page<ListedKey>> SqlStore::list(std::string_view prefix, std::string_view after, int most,
                                       WallTime now) {
  std::string sql = "SELECT key, " + value_sql("CAST(length(value) AS bigint)") +
                    ", value_version, version, type, expires, alarm, changed";
  for (const PartTables* each : schema_.parts) sql += ", " + each->summary_sql();
  sql += " FROM ringside_state" + KeyRange::sql("key");
  const KeyRange range(prefix, after);
  // A list that includes expired values is for erasure, so it also needs the keys whose only rows were written by
  // apps or have yet to be purged. Those are read first, because a commit may move them to the other tables at any time.
  std::vector<std::string> written;
  for (const TableSchema* table : schema_.tables) {
    if (now != WallTime() || !(table->is_written_by_apps || table->outlives_erasure)) continue;
    const std::string keys_sql = "SELECT key FROM " + std::string(table->name) + KeyRange::sql("key");
    auto done = select(keys_sql, {range.from, range.until, most},
                       [&](const ResultRow& row) { written.emplace_back(row.text(0)); });
    if (!done) return std::move(done).error();
  }
  const auto read = [&](int rows, const OnRow& on_row) {
    return select(sql, {range.from, range.until, rows}, on_row);
  };
  auto page = read_page(most, read, listed_key_of, [&](const ResultRow& row) {
    const bool has_value = !row.is_null(1) && (row.number(5) == 0 || row.time(5) > now);
    bool has_parts = false;
    for (int i = 0; i < std::ssize(schema_.parts); ++i) has_parts = has_parts || row.number(8 + i) > 0;
    return row.text(4) != keys::own_type && (has_value || row.number(6) > 0 || has_parts);
  });
  if (!page || written.empty()) return page;
  return merge_keys(std::move(*page), std::move(written), most);
}

// Reads the sizes first, because a page of 1,000 values could add up to a gigabyte.
Answer<Page<ListedKey>> SqlStore::list_values(std::string_view prefix, std::string_view after, int most,
                                              WallTime now) {
  auto page = list(prefix, after, most, now);
  if (!page || page->items.empty()) return page;
  std::vector<ListedKey>& items = page->items;
  std::size_t count = 0;
  for (std::int64_t bytes = 0; count < items.size() && bytes <= limits::state_list_bytes; ++count)
    bytes += items[count].bytes;
  if (count < items.size()) page->last = items[count - 1];
  items.resize(count);

  // Read the other columns again too, so that each value is consistent with its version.
  const std::string sql =
      "SELECT key, " + value_sql("CAST(length(value) AS bigint)") +
      ", value_version, version, type, expires, alarm, changed, " + value_sql("value") +
      " FROM ringside_state WHERE key >= $1 AND key <= $2 AND (expires = 0 OR expires > $3) ORDER BY key";
  auto next = items.begin();
  auto done = select(sql, {key_text(items.front().key), key_text(items.back().key), millis(now)},
                     [&](const ResultRow& row) {
                       while (next != items.end() && key_text(next->key) < row.text(0)) ++next;
                       if (next == items.end() || key_text(next->key) != row.text(0)) return;
                       *next = listed_key_of(row);
                       if (!row.is_null(1)) next->value = keys::Value::make(row.text(8));
                     });
  if (!done) return std::move(done).error();
  return page;
}

Answer<Page<std::string>> SqlStore::list_keys_with_responses(std::string_view prefix, std::string_view after,
                                                             int most) {
  const std::string sql = "SELECT entry.key, CAST(length(answer) AS bigint) FROM " + answers_by_key_sql() +
                          KeyRange::sql("entry.key");
  const KeyRange range(prefix, after);
  std::vector<std::pair<std::string, bool>> found;  // each key, and whether it has an unerased response
  int count = 0;
  const auto add = [&](const ResultRow& row) {
    if (count++ == 0 || found.back().first != row.text(0)) found.emplace_back(row.text(0), false);
    if (!row.is_null(1) && row.number(1) != std::ssize(keys::erased_response)) found.back().second = true;
  };
  for (const int rows : {most, limits::state_list_rows}) {
    found.clear();
    count = 0;
    if (auto done = select(sql, {range.from, range.until, rows}, add); !done) return std::move(done).error();
    if (count < rows || std::ranges::count(found, true, &std::pair<std::string, bool>::second) == most) break;
  }
  // The last key may have more rows than we read. Leave it for the next page, unless it filled this whole
  // page.
  const bool hit_row_limit = count == limits::state_list_rows;
  if (hit_row_limit && found.size() == 1) found.back().second = true;
  if (hit_row_limit && !found.back().second) found.pop_back();

  Page<std::string> page;
  for (const auto& [key, has_response] : found)
    if (has_response && std::ssize(page.items) < most) page.items.push_back(key_of(key));
  if (std::ssize(page.items) == most)
    page.last = page.items.back();
  else if (hit_row_limit)
    page.last = key_of(found.back().first);
  return page;
}

// The order of the conditions matters: SQLite 3.40 seeks to the first of two lower bounds and only filters by
// the other. With `alarm > 0` first, each page would read the index from its start.
Answer<std::vector<keys::Alarm>> SqlStore::alarms(const keys::Alarm& after, WallTime until, int most) {
  constexpr const char* sql =
      R"(SELECT key, alarm FROM ringside_state
         WHERE (alarm, key) > ($1, $2) AND alarm > 0 AND alarm < $3 ORDER BY alarm, key LIMIT $4)";
  std::vector<keys::Alarm> found;
  auto done = select(sql, {millis(after.due), key_text(after.key), millis(until), most},
                     [&](const ResultRow& row) { found.push_back({key_of(row.text(0)), row.time(1)}); });
  if (!done) return std::move(done).error();
  return found;
}

}  // namespace ringside::store

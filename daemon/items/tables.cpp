// Each item is a row, with the version of the key's row that wrote it.
//
// Deleting a million rows in a commit would stall every other key. A commit therefore deletes only the first rows
// of a range, and records the rest as a range tombstone, as RocksDB's DeleteRange does. The tombstone hides the
// older rows in its range until they have been *purged*, which means deleted in small steps in the background.
#include "daemon/items/tables.hpp"

#include <algorithm>

namespace ringside::items {
namespace {

using Type = store::Column::Type;
using Update = store::Column::Update;
using store::Bytes;

// Names are bytes rather than text, so that no collation or encoding of the database can affect their order.
// `content` comes last, because SQLite has to read through a large column to reach the next one.
const store::TableSchema item_table({
    .name = "ringside_items",
    .columns = {{"name", Type::bytes},
                {"version", Type::number, Update::always},
                {"type", Type::text, Update::always},
                {"content", Type::bytes, Update::always}},
    .primary_key = {"key", "slice", "name"},
});

const store::TableSchema tombstone_table({
    .name = "ringside_deleted_ranges",
    .columns = {{"version", Type::number},
                {"ordinal", Type::number},     // distinguishes the ranges of one write
                {"range_start", Type::bytes},  // advances as the rows are purged
                {"range_end", Type::bytes},
                {"expires", Type::number}},  // always 1, so that the store's periodic cleanup finds the row
    .primary_key = {"key", "slice", "version", "ordinal"},
    .indexes = {{"ringside_deleted_ranges_expires", "(expires)"}},
});

const std::string of_key = " WHERE key = $1 AND slice = $2";
const std::string items_in_range = " FROM ringside_items" + of_key + " AND name >= $3 AND name < $4";
const std::string content_size = "CAST(length(content) AS bigint)";

struct Tombstone {
  Range range;
  std::int64_t version = 0, ordinal = 0;

  [[nodiscard]] bool hides(std::string_view name, std::int64_t item_version) const {
    return item_version < version && range.contains(name);
  }
  friend bool operator==(const Tombstone&, const Tombstone&) = default;
};

std::int64_t as_number(std::size_t size) {
  return static_cast<std::int64_t>(size);
}

// --- reads

// A read is a single statement, so that the version, the tombstones and the items are from the same moment. It
// leaves out any content that is larger than $3.
enum class RowKind : std::uint8_t { version, tombstone, item };
const std::string select_version =
    "SELECT CAST(0 AS bigint), NULL, NULL, '', items, CAST(0 AS bigint) FROM ringside_state" + of_key;
const std::string select_items =
    "SELECT 2, name, CASE WHEN length(content) <= $3 THEN content END, type, version, " + content_size +
    " FROM ringside_items" + of_key;
// $4 and $5 are the range that is read.
const std::string select_tombstones =
    "SELECT 1, range_start, range_end, '', version, 0 FROM ringside_deleted_ranges" + of_key +
    " AND range_end > $4 AND range_start < $5";

// `direction` is ASC or DESC.
std::string range_sql(const std::string& direction) {
  return select_version + " UNION ALL SELECT * FROM (" + select_items +
         " AND name >= $4 AND name < $5 ORDER BY name " + direction + " LIMIT $6) AS page UNION ALL " +
         select_tombstones;
}

// The first name is also the start of the range. Each name has a SELECT of its own, because with `name IN (...)`
// PostgreSQL reads all rows of the key if most keys have few.
std::string names_sql(std::size_t further_names) {
  std::string sql =
      select_version + " UNION ALL " + select_items + " AND name = $4 UNION ALL " + select_tombstones;
  for (std::size_t i = 0; i < further_names; ++i)
    sql += " UNION ALL " + select_items + " AND name = $" + std::to_string(i + 6);
  return sql;
}

// Comes in a few sizes, so that few statements have to be prepared. The empty name, which no item has, fills the rest.
template <std::size_t... slot>
store::Answer<void> select_names(store::Sql& db, std::string_view key, std::span<const std::string> names,
                                 std::size_t largest, const store::OnRow& on_row,
                                 std::index_sequence<slot...>) {
  static const std::string sql = names_sql(sizeof...(slot));
  const std::string end = names.back() + '\0';
  return db.select(sql,
                   {store::key_text(key), ring::slice_of(key), as_number(largest), Bytes{names.front()},
                    Bytes{end}, Bytes{slot + 1 < names.size() ? std::string_view(names[slot + 1]) : ""}...},
                   on_row);
}

store::Answer<void> select_rows(store::Sql& db, std::string_view key, const Fetch& fetch, std::size_t rows,
                                std::size_t largest, const store::OnRow& on_row) {
  static const std::string upwards = range_sql("ASC"), downwards = range_sql("DESC");
  if (fetch.names.empty())
    return db.select(fetch.reverse ? downwards : upwards,
                     {store::key_text(key), ring::slice_of(key), as_number(largest), Bytes{fetch.range.start},
                      Bytes{fetch.range.end}, as_number(rows)},
                     on_row);
  constexpr std::size_t few = 10;
  const auto select = [&](auto slots) { return select_names(db, key, fetch.names, largest, on_row, slots); };
  if (fetch.names.size() == 1) return select(std::make_index_sequence<0>());
  if (fetch.names.size() <= few) return select(std::make_index_sequence<few - 1>());
  return select(std::make_index_sequence<limits::item_names - 1>());
}

// The result of one statement.
struct Rows {
  struct Entry {
    Item item;
    std::int64_t version;
    bool is_deleted = false;
  };
  std::optional<keys::Version> version;
  std::vector<Entry> entries;  // in the order of the fetch
};

store::Answer<Rows> read_rows(store::Sql& db, std::string_view key, const Fetch& fetch, std::size_t rows,
                              std::size_t largest) {
  Rows found;
  std::vector<Tombstone> tombstones;
  auto done = select_rows(db, key, fetch, rows, largest, [&](const store::ResultRow& row) {
    switch (static_cast<RowKind>(row.number(0))) {
      case RowKind::version: found.version = keys::Version{row.number(4)}; break;
      case RowKind::tombstone:
        tombstones.push_back({{std::string(row.text(1)), std::string(row.text(2))}, row.number(4)});
        break;
      case RowKind::item:
        Item item{std::string(row.text(1)), std::string(row.text(3)),
                  static_cast<std::size_t>(row.number(5))};
        if (fetch.with_content && item.bytes <= largest)
          item.content = keys::Value::make(row.text(2), item.type);
        found.entries.push_back({std::move(item), row.number(4)});
    }
  });
  if (!done) return std::move(done).error();

  // SQL doesn't promise that a UNION keeps the order of its parts.
  const auto name_of = [](const Rows::Entry& each) -> const std::string& { return each.item.name; };
  std::ranges::sort(found.entries, {}, name_of);
  for (const Tombstone& tombstone : tombstones)
    for (auto at = std::ranges::lower_bound(found.entries, tombstone.range.start, {}, name_of);
         at != found.entries.end() && at->item.name < tombstone.range.end; ++at)
      at->is_deleted = at->is_deleted || tombstone.hides(at->item.name, at->version);
  if (fetch.reverse) std::ranges::reverse(found.entries);
  return found;
}

// --- writes

// Deletes the first $5 rows of a range, or fewer if they hold more than $6 bytes. The subquery must be a scalar one.
// With `name IN (...)`, PostgreSQL may scan all of the key's rows and run it again for each.
const std::string delete_first_rows =
    "DELETE FROM ringside_items" + of_key +
    " AND name >= $3 AND name <= (SELECT name FROM (SELECT name, sum(bytes) OVER (ORDER BY name) AS total "
    "FROM "
    "(SELECT name, length(content) AS bytes" +
    items_in_range +
    " ORDER BY name LIMIT $5) AS head) AS sums WHERE total <= $6 ORDER BY name DESC LIMIT 1)";
// Adds a tombstone only if the range still has rows.
const std::string mark_remaining_rows =
    "INSERT INTO ringside_deleted_ranges (key, slice, version, ordinal, range_end, range_start, expires) "
    "SELECT $1, $2, $3, $4, $5, name, 1 FROM ringside_items" +
    of_key + " AND name >= $6 AND name < $5 ORDER BY name LIMIT 1";
const std::string delete_item = "DELETE FROM ringside_items" + of_key + " AND name = $3";

// --- purges

// These three statements purge the rows from $3 up to $4 under the tombstone with the version $5 and the ordinal $6.
// Each checks the other table. Rows are spared if a restore has removed their tombstone in the meantime, and the
// tombstone keeps covering any rows that a trigger or a policy has spared.
const std::string hidden_rows = items_in_range + " AND version < $5",
                  this_tombstone = " AND version = $5 AND ordinal = $6",
                  none_left = "NOT EXISTS (SELECT 1" + hidden_rows + ")";
const std::string delete_hidden_rows = "DELETE" + hidden_rows +
                                       " AND EXISTS (SELECT 1 FROM ringside_deleted_ranges" + of_key +
                                       this_tombstone + ")";
const std::string advance_tombstone = "UPDATE ringside_deleted_ranges SET range_start = CASE WHEN " +
                                      none_left + " AND range_start = $3 THEN $4 ELSE range_start END" +
                                      of_key + this_tombstone;
const std::string delete_tombstone =
    "DELETE FROM ringside_deleted_ranges" + of_key + " AND " + none_left + this_tombstone;

store::Answer<std::vector<Tombstone>> oldest_tombstones(store::Sql& db, std::string_view encoded_key,
                                                        std::int64_t slice) {
  static const std::string sql =
      "SELECT range_start, range_end, version, ordinal FROM ringside_deleted_ranges" + of_key +
      " ORDER BY version, ordinal LIMIT " + std::to_string(limits::item_purge_ranges);
  std::vector<Tombstone> found;
  auto done = db.select(sql, {encoded_key, slice}, [&](const store::ResultRow& row) {
    found.push_back({{std::string(row.text(0)), std::string(row.text(1))}, row.number(2), row.number(3)});
  });
  if (!done) return std::move(done).error();
  return found;
}

// Deletes as many rows under these tombstones as fit into one short transaction.
store::Answer<void> purge_rows(store::Sql& db, std::string_view encoded_key, std::int64_t slice,
                               std::span<const Tombstone> tombstones) {
  static const std::string select_sizes =
      "SELECT name, " + content_size + items_in_range + " ORDER BY name LIMIT $5";
  std::vector<store::SqlCall> calls;
  std::size_t rows = 0, bytes = 0;
  std::optional<std::string> first_left;  // the first row that doesn't fit
  for (const auto& [range, version, ordinal] : tombstones) {
    auto done = db.select(select_sizes,
                          {encoded_key, slice, Bytes{range.start}, Bytes{range.end},
                           as_number(limits::item_statement_rows - rows + 1)},
                          [&](const store::ResultRow& row) {
                            if (first_left) return;
                            if (rows++ == limits::item_statement_rows || bytes > limits::item_delete_bytes)
                              first_left = row.text(0);
                            bytes += static_cast<std::size_t>(row.number(1));
                          });
    if (!done) return done;
    const std::vector<store::Parameter> parameters{
        encoded_key, slice,  Bytes{range.start}, Bytes{first_left ? *first_left : range.end},
        version,     ordinal};
    calls.push_back({delete_hidden_rows, parameters});
    calls.push_back({first_left ? advance_tombstone : delete_tombstone, parameters});
    if (first_left) break;
  }
  return db.modify(calls);
}

// Returns true if the key has no tombstones left. Several members may do this at once. An attempt that loses a deadlock
// to a commit makes no progress without an error, so it takes several to suspect the database.
store::Answer<bool> purge_step(store::Sql& db, std::string_view encoded_key, std::int64_t slice) {
  constexpr int attempts = 3;
  const auto before = oldest_tombstones(db, encoded_key, slice);
  if (!before) return before.error();
  if (before->empty()) return true;
  for (int i = 0; i < attempts; ++i) {
    const auto done = purge_rows(db, encoded_key, slice, *before);
    const auto after = done ? oldest_tombstones(db, encoded_key, slice) : done.error();
    if (!after) return after.error();
    if (*after != *before) return after->empty();
  }
  return store::Failure{
      "the database has skipped the deletion of an item; check the triggers and policies of ringside_items",
      false, keys::Obstacle::rejected};
}

// --- backups and reports

// Leaves out deleted items, and so their tombstones too.
class LiveItemFilter {
 public:
  bool operator()(const store::TableSchema& table, store::CopiedRow& row) {
    if (&table == &tombstone_table) {
      tombstones_[std::string(row.text("key"))].push_back(
          {{std::string(row.bytes("range_start")), std::string(row.bytes("range_end"))},
           row.number("version")});
      return false;
    }
    const auto found = tombstones_.find(row.text("key"));
    if (found == tombstones_.end()) return true;
    const std::string_view name = row.bytes("name");
    const std::int64_t version = row.number("version");
    return std::ranges::none_of(found->second,
                                [&](const Tombstone& each) { return each.hides(name, version); });
  }

 private:
  std::map<std::string, std::vector<Tombstone>, std::less<>> tombstones_;  // by encoded key
};

// `name_as_text` is the engine's expression for that.
std::string view_query(const std::string& name_as_text) {
  return "SELECT key, " + name_as_text + R"( AS name, type, content FROM ringside_items AS item
      WHERE NOT EXISTS (SELECT 1 FROM ringside_deleted_ranges AS deleted
        WHERE deleted.key = item.key AND deleted.slice = item.slice AND deleted.version > item.version
          AND deleted.range_start <= item.name AND deleted.range_end > item.name))";
}

class ItemTables final : public store::PartTables {
 public:
  ItemTables()
      : PartTables({.part = type_tag<Items>,
                    .contents = "items",
                    .summary = {.column = "items", .lasts = store::Summary::Lasts::while_stored},
                    .tables = {&tombstone_table, &item_table},  // LiveItemFilter needs this order
                    .has_own_erasure = true,
                    .needs_purge = true,
                    .views = {{"ringside_key_items", view_query("CAST(name AS text)"),
                               view_query("convert_from(name, 'UTF8')")}}}) {}

  [[nodiscard]] std::int64_t summarise(const keys::Part& part) const override {
    return static_cast<const Items&>(part).version().number;
  }

  // The summary is all there is to load, so a key with a million items loads as fast as one without.
  [[nodiscard]] store::Answer<std::vector<keys::PartPtr>> load(
      store::Sql&, const store::WantedParts& wanted) const override {
    std::vector<keys::PartPtr> parts;
    for (const std::int64_t summary : wanted.summaries) {
      boost::intrusive_ptr<Items> part(new Items);
      part->stored = {summary};
      parts.emplace_back(part);
    }
    return parts;
  }

  // A tombstone only hides older versions, so it spares the items that this write puts into its range.
  void write(const keys::Write& write, store::PartRows& rows) const override {
    const ItemsPtr part = write.row.parts.get<Items>();
    if (!part) return;
    Overlay changes;
    for (const auto& commit : part->unstored) changes.add(commit->changes);

    const std::int64_t version = write.row.version.number;
    std::int64_t ordinal = 0;
    for (const auto& [range_start, range_end] : changes.deleted()) {
      const Bytes start{rows.keep(range_start)}, end{rows.keep(range_end)};
      const std::size_t ranges = changes.deleted().size();
      rows.run(delete_first_rows, {start, end, as_number(rows_per_range(ranges)),
                                   as_number(limits::item_delete_bytes / ranges)});
      rows.run(mark_remaining_rows, {version, ordinal++, end, start});
    }
    for (const auto& [name, content] : changes.items()) {
      if (content)
        rows.insert(item_table, {Bytes{rows.keep(name)}, version, content->type(), Bytes{content->bytes()}});
      else
        rows.run(delete_item, {Bytes{rows.keep(name)}});
    }
  }

  [[nodiscard]] store::Answer<bool> has_rows_to_purge(store::Sql& db, std::string_view key) const override {
    const auto tombstones = oldest_tombstones(db, store::key_text(key), ring::slice_of(key));
    if (!tombstones) return tombstones.error();
    return !tombstones->empty();
  }

  [[nodiscard]] store::Answer<bool> purge(store::Sql& db, std::string_view key) const override {
    return purge_step(db, store::key_text(key), ring::slice_of(key));
  }

  // Purges the ranges that nobody else has, one step at a time.
  [[nodiscard]] store::Answer<bool> sweep(store::Sql& db, const ReadExpired& read) const override {
    std::string encoded_key;
    std::int64_t slice = 0;
    auto done =
        read("SELECT expires, key, slice FROM ringside_deleted_ranges", [&](const store::ResultRow& row) {
          encoded_key = row.text(1);
          slice = row.number(2);
        });
    if (!done) return std::move(done).error();
    if (encoded_key.empty()) return true;
    const auto stepped = purge_step(db, encoded_key, slice);
    return stepped ? store::Answer<bool>(false) : stepped;
  }

  [[nodiscard]] CopyFilter copy_filter(WallTime) const override { return LiveItemFilter(); }
};

}  // namespace

const store::PartTables& tables() {
  static const ItemTables instance;
  return instance;
}

// A thousand rows could hold a gigabyte. So the first statement only returns contents that are small enough to be
// sure to fit. If any were left out, it has told us their sizes, and a second one asks for as many rows as do fit.
store::Answer<Fetched> fetch_rows(store::Sql& db, std::string_view key, const Fetch& fetch) {
  const bool is_by_name = !fetch.names.empty();
  std::size_t rows = is_by_name ? fetch.names.size() : fetch.rows;
  auto found = read_rows(db, key, fetch, rows, fetch.with_content ? limits::item_page_bytes / rows : 0);
  const auto lacks_content = [](const Rows::Entry& each) { return !each.is_deleted && !each.item.content; };
  if (found && fetch.with_content && std::ranges::any_of(found->entries, lacks_content)) {
    const std::size_t most =
        is_by_name ? limits::item_names_bytes : limits::item_page_bytes + limits::item_bytes;
    std::size_t fitting = 0, bytes = 0;
    for (; fitting < found->entries.size() && bytes <= most; ++fitting) {
      const Rows::Entry& each = found->entries[fitting];
      if (!is_by_name || !each.is_deleted) bytes += each.item.bytes;
    }
    if (is_by_name && bytes > most)
      return Fetched{.version = found->version, .stopped_at = fetch.names.back()};
    if (bytes > most) rows = fitting;
    found = read_rows(db, key, fetch, rows, limits::item_bytes);
  }
  if (!found) return std::move(found).error();

  Fetched fetched{found->version};
  if (!is_by_name && found->entries.size() == rows) fetched.stopped_at = found->entries.back().item.name;
  for (Rows::Entry& each : found->entries) {
    if (each.is_deleted)
      ++fetched.deleted_rows;
    else if (fetch.with_content && !each.item.content)
      return store::Failure{"ringside_items has an item that is larger than ringside allows; delete it"};
    else
      fetched.items.push_back(std::move(each.item));
  }
  return fetched;
}

}  // namespace ringside::items

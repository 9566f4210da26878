// Runs SQL on either engine. Features use this to read and maintain their own tables (part_tables.hpp), so their
// statements must be valid in both SQLite and PostgreSQL. Every function may block.
//
// A slice is one of the fixed ranges of key hashes by which rows are indexed. A shard is a group of slices
// that are stored together, and only Citus has more than one.
#pragma once

#include <functional>
#include <initializer_list>
#include <optional>
#include <span>
#include <string>
#include <variant>
#include <vector>

#include "daemon/base/limits.hpp"
#include "daemon/base/result.hpp"
#include "daemon/keys/row.hpp"

namespace ringside::store {

// A store error. `text` is a sentence that names the cause and the remedy.
struct Failure {
  std::string text;
  bool is_permanent = false;  // permanent: retrying won't help, as with a wrong password
  // Anything but `none` means that the store works, and a locked or rejected row caused the failure.
  keys::Obstacle obstacle = keys::Obstacle::none;
  bool lacks_connections = false;  // the server is up, but has run out of connections
  bool is_overload = false;        // the store was not asked, because too much is queued for it
};
template <class T>
using Answer = Result<T, Failure>;

// One page of a listing. At most limits::state_list_rows rows are examined per page, so a page can be short
// or even empty although more follow.
template <class Item>
struct Page {
  std::vector<Item> items{};
  std::optional<Item> last{};  // the next page begins after this; nullopt: the list is complete
};

inline std::int64_t millis(WallTime time) {
  return time.time_since_epoch().count();
}

// Converts a time for an `expires` column. "Never" is stored as 0, which keeps the row out of the column's
// partial index.
inline std::int64_t expiry_of(WallTime time) {
  return time == WallTime::max() ? 0 : millis(time);
}

// A parameter of a statement: a number, a text or bytes. Texts and bytes are not copied.
struct Bytes {
  std::string_view view{};  // a null data pointer stands for SQL NULL
};
using Parameter = std::variant<std::int64_t, std::string_view, Bytes>;

struct SqlCall {
  const std::string& sql;
  std::vector<Parameter> parameters;
};

// One row of a statement's result. It is valid only during the call that receives it.
class ResultRow {
 public:
  [[nodiscard]] virtual bool is_null(int column) const = 0;
  [[nodiscard]] virtual std::string_view text(int column) const = 0;
  [[nodiscard]] virtual std::int64_t number(int column) const = 0;
  [[nodiscard]] WallTime time(int column) const { return WallTime(Millis(number(column))); }

 protected:
  ~ResultRow() = default;
};
using OnRow = std::function<void(const ResultRow&)>;

// key_text() percent-encodes a key for the `key` columns, and key_of() decodes it.
std::string key_text(std::string_view key);
std::string key_of(std::string_view text);

// Put this after the WHERE of a correlated subquery in select_of_keys(), select_of_ids(), select_in() or keys::AlarmScan::label. On Citus it
// becomes the condition for the shard. Citus sends a statement to all shards unless each of its tables has that condition,
// and the statement then fails whenever any worker is down.
inline const std::string in_shard_sql = "/* in shard */ ";

// A statement that the engine assembles from `head`, WHERE, its own condition for the shard in $1, and `rest`.
struct ShardSql {
  std::string head, rest;
  std::optional<std::string> text{};  // for a select_in() without a time: bound to $3
};

// In each statement $1, $2, ... must first appear in ascending order, since SQLite numbers them by first use.
// With Citus, a statement is fast only if it names its slices.
class Sql {
 public:
  virtual Answer<void> select(const std::string& sql, std::initializer_list<Parameter>, const OnRow&) = 0;
  virtual Answer<void> modify(std::span<const SqlCall>) = 0;  // runs the statements in one transaction
  // `sql` must end with WHERE or AND, and have no parameters. Appends the condition for these keys, and runs it.
  virtual Answer<void> select_of_keys(const std::string& sql, std::span<const std::string_view> keys,
                                      const OnRow&) = 0;
  // Like select_of_keys(), but selects the rows whose column `id` holds one of these ids. Each id identifies
  // a request that one key has stored for delivery to another.
  virtual Answer<void> select_of_ids(const std::string& sql, std::span<const keys::RepeatId>,
                                     const OnRow&) = 0;
  // Runs the query once for each shard that holds any of these slices. The time, if given, is bound to $2.
  virtual Answer<void> select_in(const ring::Slices&, const ShardSql&, std::optional<WallTime>,
                                 const OnRow&) = 0;

 protected:
  ~Sql() = default;
};

// Reads a page of up to `most` items. `select` fetches a given number of rows from the start of the page.
// Usually `most` rows are enough, but if `is_shown` filters some out, we try again with
// limits::state_list_rows.
template <class Item>
[[nodiscard]] Answer<Page<Item>> read_page(int most,
                                           const std::function<Answer<void>(int rows, const OnRow&)>& select,
                                           Item (*item_of)(const ResultRow&),
                                           const std::function<bool(const ResultRow&)>& is_shown) {
  for (int rows = most;; rows = limits::state_list_rows) {
    Page<Item> page;
    int count = 0;
    auto done = select(rows, [&](const ResultRow& row) {
      if (page.last) return;
      if (is_shown(row)) page.items.push_back(item_of(row));
      if (++count == rows || std::ssize(page.items) == most) page.last = item_of(row);
    });
    if (!done) return std::move(done).error();
    if (!page.last || std::ssize(page.items) == most || rows >= limits::state_list_rows) return page;
  }
}

}  // namespace ringside::store

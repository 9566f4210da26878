// The interface through which a feature stores its parts in its own tables (decisions/0123). A part is the
// data that one feature keeps for one key.
//
// A feature declares its tables, and says how to load a part and how to write the difference between two
// versions of it. The store does the rest for both engines: it creates the tables, writes their rows in the
// transaction of the key's row, erases them with the key, and includes them in backups.
//
// A slice is one of the fixed ranges of key hashes by which rows are indexed and assigned to database
// servers.
#pragma once

#include <deque>
#include <functional>
#include <set>

#include "daemon/store/sql.hpp"
#include "daemon/store/table_schema.hpp"

namespace ringside::store {

class Schema;

// A feature's column in ringside_state, which holds one number about the key's part. It is 0 if the key has no
// such part, which saves a query when the key is loaded.
struct Summary {
  std::string_view column;
  // For how long a key counts as having the part. It is then listed and backed up, and its row is kept.
  enum class Lasts : std::uint8_t {
    until_zero,  // until a write sets the number to 0
    until_time,  // until the time that the number stands for
    // Until the number is 0, or the feature's tables have no row for the key. This is for a part that can't tell
    // when it has become empty, because most of its data is only in the store.
    while_stored,
  } lasts = Lasts::until_zero;
  std::vector<Index> indexes{};  // indexes of ringside_state that include the column
};

// A view of a feature's tables, for users' reports. Ringside itself never reads it.
struct View {
  std::string_view name;  // begins with ringside_
  std::string sqlite_query, postgres_query;
};

// A PL/pgSQL function that apps may call, on PostgreSQL only. It runs with its owner's privileges and with only
// pg_catalog on its search_path, and nobody else may call it without a GRANT. A starting member creates or
// updates it if its user may, and otherwise runs without it.
//
// In `body` and `setup`, {schema} stands for the store's schema as an identifier, {schema_text} for that
// identifier as a string, and {channel} for the name of the channel that Store::subscription() listens to.
struct Function {
  std::string_view name;            // begins with ringside_
  std::string_view argument_types;  // separated by commas
  std::string_view declaration;     // what follows the name in CREATE FUNCTION, up to the return type
  std::string body;
  std::string
      setup{};  // an idempotent statement that creates what the body needs apart from tables; empty: none
};

struct PartDeclaration {
  TypeTag part;               // the type_tag of the feature's keys::Part
  std::string_view contents;  // a plural noun for errors, as in "the store has lost its ..."
  Summary summary;
  std::vector<const TableSchema*> tables;
  // A text column that the feature wants in the single row of ringside_store, for a cluster-wide list. It starts
  // out empty, and a restore appends the backup's text to the target's. Empty: none.
  std::string_view store_column{};
  // If false, erasing a key deletes its rows from all `tables`, and PartTables::write() then sees no part in
  // Write::had. If true, erasure is left to write().
  bool has_own_erasure = false;
  // If true, write() may only mark rows as deleted, and PartTables::purge() removes them later.
  bool needs_purge = false;
  std::vector<View> views{};
  std::vector<Function> functions{};

  // An SQL expression for the summary in a row of ringside_state. It is 0 if Lasts::while_stored has ended. `in_shard` begins the condition of each subquery, because Citus only keeps a statement within one shard if all of its tables are limited to that.
  [[nodiscard]] std::string summary_sql(std::string_view in_shard = {}) const;
};

// Keys whose parts are to be loaded, with the versions and summaries that their rows have.
struct WantedParts {
  std::vector<std::string_view> keys;
  std::vector<keys::Version> versions;
  std::vector<std::int64_t> summaries;
};

// Rows to insert into one table, and rows to delete from it first.
struct TableChanges {
  const TableSchema& table;
  std::vector<Parameter> cells{};  // in row-major order
  std::vector<keys::RepeatId> removed_ids{};

  [[nodiscard]] std::size_t size() const { return cells.size() / table.insert.width; }
  [[nodiscard]] std::span<const Parameter> row(std::size_t index) const {
    return std::span(cells).subspan(index * table.insert.width, table.insert.width);
  }
};

// Collects what a batch of writes changes in all tables except ringside_state. The engine runs `statements`
// first, and then applies `tables`. Parameters are not copied, so they must point into the keys::Write or come
// from keep().
class PartRows {
 public:
  explicit PartRows(const Schema&);
  void add(const keys::Write&);  // calls PartTables::write() for each part that has changed

  // --- for PartTables::write(). Each function supplies the `key` and `slice` of the write.

  // Keeps `text` alive as long as this object, so that it can be used as a parameter.
  [[nodiscard]] std::string_view keep(std::string text) { return texts_.emplace_back(std::move(text)); }
  // Inserts or updates a row. `cells` follows the order of the table's declaration.
  void insert(const TableSchema&, std::initializer_list<Parameter> cells);
  // Deletes a row by its delivery id, which identifies a stored request from one key to another. The table
  // must have that id in an indexed column `id`.
  void remove_by_id(const TableSchema&, keys::RepeatId);
  // Runs any other statement, whose first two parameters are the key and the slice. `sql` must outlive this
  // object. On PostgreSQL this costs the batch a second round trip, which the two functions above avoid.
  void run(const std::string& sql, std::initializer_list<Parameter> further_parameters = {});

  std::vector<SqlCall> statements;
  std::vector<TableChanges> tables;  // in the order of Schema::tables, without ringside_state

 private:
  [[nodiscard]] TableChanges& changes_of(const TableSchema&);

  const Schema& schema_;
  std::string_view key_;  // encoded key of the write being added
  std::int64_t slice_ = 0;
  std::deque<std::string> texts_;
};

// A row on its way into a backup. The functions take the name of a column of the matching type.
class CopiedRow {
 public:
  [[nodiscard]] virtual std::int64_t number(std::string_view column) = 0;
  [[nodiscard]] virtual std::string_view text(std::string_view column) = 0;
  [[nodiscard]] virtual std::string_view& bytes(std::string_view column) = 0;

 protected:
  ~CopiedRow() = default;
};

// Has no state of its own, and is used by all store threads at once.
class PartTables : public PartDeclaration {
 public:
  explicit PartTables(PartDeclaration declared) : PartDeclaration(std::move(declared)) {}

  // The value of Summary::column for a key that has this part. It is never negative, and 0 means that
  // there is nothing to load.
  [[nodiscard]] virtual std::int64_t summarise(const keys::Part&) const = 0;
  // Returns the parts of these keys, in the same order; null: none. They are read after the keys' rows, so they
  // may be newer than those. The next write of such a row is then refused.
  [[nodiscard]] virtual Answer<std::vector<keys::PartPtr>> load(Sql&, const WantedParts&) const = 0;
  // Turns the difference between this feature's part in Write::had and in Write::row into rows. Only called if
  // the two are different objects, or if the write erases the key. Either may be missing.
  virtual void write(const keys::Write&, PartRows&) const = 0;

  // --- optional

  // Returns the ids of those requests that this feature still has to deliver. Their receipts (the records by
  // which the receiver recognizes a duplicate) must be kept.
  [[nodiscard]] virtual Answer<std::set<keys::RepeatId>> undelivered(Sql&,
                                                                     std::span<const keys::RepeatId>) const {
    return std::set<keys::RepeatId>();
  }

  // Whether purge() has anything to do. Only reads, and is quick.
  [[nodiscard]] virtual Answer<bool> has_rows_to_purge(Sql&, std::string_view /*key*/) const { return false; }
  // Removes some of the key's rows that write() has marked as deleted, few enough not to delay other keys.
  // Returns true if none are left. An erasure doesn't respond until then.
  [[nodiscard]] virtual Answer<bool> purge(Sql&, std::string_view /*key*/) const { return true; }

  // Reads the next page of rows that have been expired for keys::tombstone_time. `select` is a statement without
  // WHERE, on a table with an indexed column `expires`. It must yield `expires` and a text that identifies the row
  // as its first two columns.
  using ReadExpired = std::function<Answer<void>(const std::string& select, const OnRow&)>;
  // Deletes one page of expired rows in the background. Returns false if the page was too much for one
  // transaction, and has to be read again.
  [[nodiscard]] virtual Answer<bool> sweep(Sql&, const ReadExpired&) const { return true; }

  // Returns a function that decides which rows belong in a backup made at this time. It gets all rows of the
  // feature's first table, then those of its second, and so on. By default all rows are copied.
  using CopyFilter = std::function<bool(const TableSchema&, CopiedRow&)>;
  [[nodiscard]] virtual CopyFilter copy_filter(WallTime) const {
    return [](const TableSchema&, CopiedRow&) { return true; };
  }
  // Returns a statement to run when the store has been copied or restored; empty: none.
  [[nodiscard]] virtual std::string on_new_generation(keys::Generation) const { return {}; }

 protected:
  ~PartTables() = default;
};

// Positions in a row of Schema::state. The features' summaries follow, in the order of Schema::parts.
namespace state_column {
enum : int {
  key,
  slice,
  version,
  was,
  value,
  type,
  expires,
  changed,
  alarm,
  alarm_trace,
  value_version,
  calls,
  first_summary
};
}

// All tables that hold the data of keys. schema.cpp declares those of the core.
class Schema {
 public:
  explicit Schema(std::vector<const PartTables*>);
  Schema(const Schema&) = delete;
  Schema& operator=(const Schema&) = delete;

  // A regular expression for the names of the store's tables, including those that don't belong to keys.
  [[nodiscard]] std::string table_pattern() const;

  const std::vector<const PartTables*> parts;
  const TableSchema state, answers;
  std::vector<const TableSchema*> tables;  // `state`, `answers`, and then those of the features
};

}  // namespace ringside::store

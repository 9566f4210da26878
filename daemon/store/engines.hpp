// The storage engines and their shared helpers. Private to store/.
//
// A slice is one of the fixed ranges of key hashes by which rows are indexed and assigned to database
// servers. A shard is a group of slices that are stored together. A part is the data that one feature keeps
// for a key, in the feature's own tables. Stored responses (ringside_answers) are kept so that a retried
// request doesn't run twice. A sweep is the background deletion of expired rows.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <initializer_list>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "daemon/store/store.hpp"

namespace ringside::store {

// Error texts for a write that the database has skipped or rejected.
inline constexpr std::string_view erasure_skipped_text = "the database has skipped the erasure of a response";
inline constexpr std::string_view rejection_remedy =
    "check the key and its value against the constraints, triggers and indexes of ringside_state and "
    "ringside_answers";

// A row of ringside_state whose parts haven't been loaded yet.
struct FoundRow {
  keys::Row row{};
  std::vector<std::int64_t> summaries{};  // in the order of Schema::parts; empty if they are all 0
};
// `row` must have all columns of Schema::state.
FoundRow row_of(const Schema&, const ResultRow& row);
std::vector<std::string_view> wanted_keys(std::span<const keys::WantedRow>);
// Appends a stored response's id, expiry time and size, read from the three columns starting at `first`. The
// list becomes nullopt if it would exceed `most` items.
void add_response_id(keys::ResponseList&, const ResultRow&, int first, std::size_t most);

// Appends the alarm in a (slice, key, due time) row to the page. Sets the page's `last` once it holds `most`
// alarms.
void add_alarm(keys::AlarmPage&, const ResultRow&, int most);

// Identifies a row for a sweep. The strings are in their stored, encoded form.
struct RowIdentifier {
  std::string key;
  std::string id{}, place{};  // only in ringside_answers; `place` is its SqlStore::row_location_sql()
};
using RowIdentifiers = std::vector<RowIdentifier>;

// The base class of both engines. It implements the operations that they have in common.
class SqlStore : public Store {
 public:
  using Shard = std::vector<std::int64_t>;  // the slices that a shard consists of
  // A database does not report which locked or rejected row made a statement fail. So write() splits a failed
  // batch in halves and retries each half, until the failing row is alone.
  Answer<std::vector<keys::Written>> write(std::span<const keys::Write>, WallTime now) final;
  Answer<Page<ListedKey>> list(std::string_view prefix, std::string_view after, int most, WallTime now) final;
  Answer<Page<std::string>> list_keys_with_responses(std::string_view prefix, std::string_view after,
                                                     int most) final;
  Answer<std::vector<keys::Alarm>> alarms(const keys::Alarm& after, WallTime until, int most) final;
  Answer<std::vector<keys::StoredResponsePtr>> answers(std::span<const keys::WantedResponse>,
                                                       WallTime now) final;
  Answer<Page<ListedKey>> list_values(std::string_view prefix, std::string_view after, int most,
                                      WallTime now) final;
  Answer<ownership::Renewal> renew_member(const ownership::Presence&, bool inserts) final;
  Answer<void> remove_member(const ownership::Presence&) final;
  Answer<std::vector<ownership::Presence>> members() final;

 protected:
  explicit SqlStore(const Schema& schema) : schema_(schema) {}
  // Loads the parts that these rows have.
  Answer<std::vector<keys::Row>> load_parts(std::span<const std::string_view> keys, std::vector<FoundRow>);
  // Likewise, but not for rows that the caller of load() has cached. Leaves Loaded::responses unset.
  Answer<std::vector<keys::Loaded>> load_uncached_parts(std::span<const keys::WantedRow>,
                                                        std::vector<FoundRow>);

  const Schema& schema_;

 private:
  virtual Answer<void> select_answers(std::span<const keys::WantedResponse>,
                                      const OnRow&) = 0;  // yields id, answer and expires
  // Returns the ids of those requests between keys that any feature has yet to deliver.
  Answer<std::set<keys::RepeatId>> undelivered(std::span<const keys::RepeatId>);
  // Reads the current rows of keys whose writes weren't stored. For each key, returns Written::now (in the
  // store's current generation, which changes with each restore) and Written::was_missing, which only matters
  // if the result of an earlier write was lost.
  virtual Answer<std::vector<keys::Written>> read_unwritten_rows(std::span<const std::string_view> keys);
  Answer<std::vector<keys::Written>> write_bisecting(std::span<const keys::Write>, WallTime now);

  // Returns the SQL for an expression on the column `value` of ringside_state.
  [[nodiscard]] virtual std::string value_sql(const std::string& expression) const { return expression; }
  // Returns a FROM clause for the stored responses that can be ordered by `entry.key`. A row with a null
  // `answer` means no response.
  [[nodiscard]] virtual std::string answers_by_key_sql() const { return "ringside_answers AS entry"; }
  // Returns the suffix that makes a SELECT skip rows locked by another session.
  [[nodiscard]] virtual std::string skip_locked_sql() const { return {}; }
  virtual Answer<void> before_write() = 0;  // called once by write(), even if it splits a batch
  // Writes rows of one generation in one transaction. If a row makes it fail (Failure::obstacle is set), no
  // row is stored.
  virtual Answer<std::vector<keys::Written>> write_in_one_transaction(std::span<const keys::Write>,
                                                                      WallTime now) = 0;
  // Like select(), but writes a row of ringside_members. `sql` must end with a RETURNING clause.
  virtual Answer<void> modify_member_row(const std::string& sql, std::initializer_list<Parameter>,
                                         const OnRow&) = 0;

  friend class Sweep;
  // Returns an SQL expression for a row's physical location, which finds the row without an index. Another
  // row may reuse the location later.
  [[nodiscard]] virtual std::string row_location_sql() = 0;
  // Returns a condition, followed by AND, that limits a table to the shard in $1. Empty if there is only one shard.
  [[nodiscard]] virtual std::string shard_condition_sql() const { return {}; }
  // Reads a page for a sweep, skipping locked rows. $2 is `from`, and $3 is `before`.
  virtual Answer<void> select_page(const Shard&, const ShardSql&, WallTime from, WallTime before,
                                   const OnRow&) = 0;
  // Updates or deletes the named rows, whose condition is appended to `rest`. $2 is `before`.
  virtual Answer<void> modify_named_rows(const Shard&, const ShardSql&, WallTime before,
                                         const RowIdentifiers&) = 0;
};

// Returns the path in Options::where, or nullopt if the store isn't a file.
std::optional<std::string> path_of(const Options&);

// connector() and check() for each engine.
Connector file_connector(const std::string& path, const Options&);
Connector postgres_connector(const Options&);
std::vector<Finding> check_file(const std::string& path, const Schema&);
std::vector<Finding> check_postgres(const Options&);

// Returns 16 random hex digits.
std::string new_id();

// Returns the write result for the row that caused this failure.
keys::Written unwritten_result(const Failure&);

}  // namespace ringside::store

// A key's responses and parts must be stored only if its ringside_state row is. On plain
// PostgreSQL a single statement does both. Citus needs a second round trip, and so do the rare changes that
// aren't an INSERT.
//
// A part is the data that one feature keeps for a key, in the feature's own tables. A store's generation
// changes whenever it is copied or restored, so that writes based on older rows are refused.
#include "daemon/store/postgres_write.hpp"

#include <algorithm>
#include <boost/unordered/unordered_flat_map.hpp>

#include "daemon/base/limits.hpp"
#include "daemon/base/text_hash.hpp"
#include "daemon/store/writes.hpp"

namespace ringside::store {
namespace {

constexpr std::size_t rows_per_insert = 1000;  // most rows per INSERT; PostgreSQL allows 65,535 parameters
constexpr std::string_view unique_violation = "23505";

// Whether the write can omit its value, because the value is large and already stored.
bool omits_value(const keys::Write& write) {
  return keeps_value(write) && write.row.value->bytes().size() > limits::large_value_bytes;
}

// Adds each column as an array parameter, and returns a SELECT that yields the rows. This keeps the
// statement's text the same for any number of rows. unnest() goes in the select list, because in a FROM
// clause it would first copy each array into a table.
std::string select_arrays(const TableChanges& rows, PgParameters& parameters) {
  std::string sql = "SELECT ";
  for (std::size_t column = 0; column < rows.table.insert.width; ++column) {
    parameters.add_column(std::span(rows.cells).subspan(column), rows.table.insert.width);
    sql.append(column == 0 ? "unnest($" : "), unnest($").append(std::to_string(parameters.size()));
  }
  return sql + ")";
}

bool removes_rows(const PartRows& parts) {
  return std::ranges::any_of(parts.tables,
                             [](const TableChanges& each) { return !each.removed_ids.empty(); });
}

class BatchWrite {
 public:
  BatchWrite(PgSession& session, std::span<const keys::Write> writes, const KeyArrays& keys,
             std::vector<keys::Written>& results)
      : session_(session), writes_(writes), keys_(keys), results_(results) {}

  // This and the other write functions return false on error, which the connection then holds.
  bool run(WallTime now) {
    TableChanges state{session_.schema().state};
    const std::size_t width = state.table.insert.width;
    state.cells.reserve(writes_.size() * width);
    bool fits_one_statement = !session_.is_distributed() && !connection().is_cockroach();
    for (std::size_t i = 0; i < writes_.size(); ++i) {
      add_state_cells(session_.schema(), writes_[i], keys_.texts[i], now, state.cells);
      if (omits_value(writes_[i])) {
        state.cells[i * width + state_column::was] = -writes_[i].was.number;
        state.cells[i * width + state_column::value] = Bytes{};
        keys_with_omitted_value_.push_back(keys_.texts[i]);
      }
      if (writes_[i].erases) fits_one_statement = false;
    }
    if (!fits_one_statement) return write_in_block(state);
    PartRows parts(session_.schema());
    for (const keys::Write& write : writes_) parts.add(write);
    if (!parts.statements.empty()) return write_in_block(state);
    if (write_in_one_statement(state, parts)) return true;
    const auto error = connection().sqlstate();
    return (error == division_by_zero || error == unique_violation) && connection().is_open() &&
           write_in_block(state);
  }

 private:
  [[nodiscard]] PgConnection& connection() const { return session_.connection(); }
  [[nodiscard]] keys::Generation generation() const { return writes_.front().row.generation; }

  // Returns the end of the upsert for ringside_state. An update resets `was` to 0, so a non-zero `was` in the
  // result means that a row we expected to exist had to be inserted. A negative `was` in the input signals
  // omits_value(). PostgreSQL then reuses the stored value's TOAST rows without reading them.
  [[nodiscard]] std::string state_conflict_sql() const {
    std::string sql = session_.on_conflict_sql("key");
    for (const Column& each : session_.schema().state.columns)
      if (each.update != Column::Update::never && each.name != "value")
        sql.append(each.name).append(" = excluded.").append(each.name).append(", ");
    return sql.append(R"(was = 0,
        value = CASE WHEN excluded.was < 0 AND excluded.value_version = ringside_state.value_version
                     THEN ringside_state.value ELSE excluded.value END
        WHERE ringside_state.version = abs(excluded.was) RETURNING key, was, octet_length(value))");
  }

  [[nodiscard]] std::string insert_in_generation(const TableChanges& state, PgParameters& parameters) const {
    parameters.add(generation());
    return "INSERT " + state.table.insert.head + select_arrays(state, parameters) +
           " WHERE (SELECT generation FROM ringside_store) = $1" + state_conflict_sql();
  }

  // Fills in results_. If a write omitted its value and the store has lost it, queues an UPDATE that restores
  // the value.
  void record_results(std::span<const PgRows> returned) {
    boost::unordered_flat_map<std::string_view, std::size_t, TextHash> places(writes_.size());
    for (std::size_t i = 0; i < writes_.size(); ++i) places.emplace(keys_.texts[i], i);
    results_.assign(writes_.size(), {});
    for (const PgRows& rows : returned)
      for (int row = 0; row < rows.size(); ++row) {
        const auto place = places.find(rows.text(row, 0));
        if (place == places.end()) continue;  // a trigger has changed the key
        const std::size_t i = place->second;
        results_[i].stored = true;
        results_[i].was_missing = rows.number(row, 1) != 0;
        if (omits_value(writes_[i]) && rows.is_null(row, 2))
          connection().send_prepared(
              "UPDATE ringside_state SET value = $3 WHERE key = $1 AND slice = $2",
              PgParameters::of(keys_.texts[i], keys_.slices[i], Bytes{writes_[i].row.value->bytes()}));
      }
  }

  // --- one round trip

  bool write_in_one_statement(const TableChanges& state, const PartRows& parts) {
    // IS TRUE forces a hashed subplan. As a join, this would be planned for an estimated ten rows and run as
    // a nested loop.
    const std::string only_stored_keys = " WHERE (key IN (SELECT key FROM stored)) IS TRUE";
    const bool removes = removes_rows(parts);
    // The extra parameters are the generation, the keys with omitted values, and each table's removed ids.
    std::size_t most = state.table.insert.width + 2;
    for (const TableChanges& each : parts.tables) most += each.table.insert.width + 1;
    PgParameters parameters(most);
    std::string rows = insert_in_generation(state, parameters);
    // Fail with a division by zero if the store has lost an omitted value. run() then falls back to a
    // transaction block, which can write the value before it commits.
    if (!keys_with_omitted_value_.empty()) {
      parameters.add(keys_with_omitted_value_);
      rows += ", 1 / CAST(value IS NOT NULL OR key <> ALL($" + std::to_string(parameters.size()) +
              ") AS integer)";
    }
    std::string further_clauses;
    for (const TableChanges& each : parts.tables) {
      std::string after_removal;
      if (!each.removed_ids.empty()) {
        std::vector<std::string> ids;
        for (const keys::RepeatId id : each.removed_ids) ids.push_back(to_string(id));
        parameters.add(ids);
        const std::string number = std::to_string(parameters.size());
        further_clauses += ", removed_" + number + " AS (DELETE FROM " + std::string(each.table.name) +
                           only_stored_keys + " AND id = ANY($" + number + ") RETURNING 1)";
        // A new row may reuse the primary key of a removed one, so the DELETE must run first. The parts of a
        // WITH run in no defined order unless one reads from the other.
        after_removal = " AND (SELECT count(*) FROM removed_" + number + ") >= 0";
      }
      if (each.cells.empty()) continue;
      further_clauses +=
          ", added_" + std::to_string(parameters.size()) + " AS (INSERT " + each.table.insert.head;
      further_clauses +=
          "SELECT * FROM (" + select_arrays(each, parameters) + ") AS new (key)" + only_stored_keys;
      further_clauses += after_removal + each.table.insert.tail + ")";
    }
    session_.begin_statement(removes);
    connection().send_prepared(
        further_clauses.empty() ? rows
                                : "WITH stored AS (" + rows + ")" + further_clauses + " SELECT * FROM stored",
        parameters);
    const auto returned = connection().results();
    if (returned) record_results(std::span(*returned).last(1));
    return returned.has_value();
  }

  // --- a transaction block

  bool write_in_block(const TableChanges& state) {
    const bool continues =
        std::ranges::any_of(writes_, changes_other_tables) || !keys_with_omitted_value_.empty();
    const bool checks_marker = session_.shards() != nullptr;  // Citus workers have no ringside_store
    session_.begin_block(continues);
    std::size_t statements = 1;
    if (checks_marker) {
      statements = send_values(state, state_conflict_sql());
      send_marker_check(connection(), session_.identity().id, generation());
    } else {
      PgParameters parameters(state.table.insert.width + 1);
      connection().send_prepared(insert_in_generation(state, parameters), parameters);
    }
    if (!continues) connection().send_prepared("COMMIT");
    const auto returned = connection().results();
    if (!returned) return false;
    record_results(std::span(*returned).last(statements + checks_marker + !continues).first(statements));
    return !continues || finish_block();
  }

  // Writes the responses and the parts of the stored rows, and commits.
  bool finish_block() {
    PartRows parts(session_.schema());
    for (std::size_t i = 0; i < writes_.size(); ++i) {
      if (!results_[i].stored) continue;
      if (writes_[i].erases && !erase_responses(keys_.texts[i], keys_.slices[i])) return false;
      parts.add(writes_[i]);
    }
    // Forbid sequential scans. A table is often nearly empty when the statement is planned, and the cached
    // plan would still be used after the table has grown.
    if ((!parts.statements.empty() || removes_rows(parts)) && !connection().is_cockroach())
      connection().send_prepared("SET LOCAL enable_seqscan = off");
    for (const SqlCall& each : parts.statements)
      connection().send_prepared(each.sql, parameters_of(each.parameters));
    for (const TableChanges& each : parts.tables) {
      send_removals(each);
      // With a tiny state.idempotency_ttl, a request and its retry can both run and store responses that
      // expire in the same millisecond, which would violate the primary key.
      const InsertSql& insert = each.table.insert;
      const std::string tail =
          &each.table == &session_.schema().answers ? " ON CONFLICT DO NOTHING" : insert.tail;
      if (session_.shards() != nullptr) {
        send_values(each, tail);
      } else if (!each.cells.empty()) {
        PgParameters parameters(insert.width);
        connection().send_prepared("INSERT " + insert.head + select_arrays(each, parameters) + tail,
                                   parameters);
      }
    }
    connection().send_prepared("COMMIT");
    return connection().results().has_value();
  }

  // Divides rows among statements. Returns the indexes of each statement's rows.
  std::vector<std::vector<std::size_t>> group_into_statements(const Numbers& slices) const {
    std::vector<std::vector<std::size_t>> statements;
    std::map<int, std::size_t> last;  // the latest statement of each shard
    for (std::size_t i = 0; i < slices.size(); ++i) {
      const auto [at, is_new] =
          last.try_emplace(session_.is_forwarded_by_citus() ? session_.shard_of(slices[i]) : 0, 0);
      if (is_new || statements[at->second].size() == rows_per_insert) {
        at->second = statements.size();
        statements.emplace_back();
      }
      statements[at->second].push_back(i);
    }
    return statements;
  }

  // Inserts the rows with VALUES lists, which Citus routes several times faster than arrays. Returns the
  // number of statements.
  std::size_t send_values(const TableChanges& all, const std::string& tail) {
    Numbers slices;
    for (std::size_t row = 0; row < all.size(); ++row)
      slices.push_back(std::get<std::int64_t>(all.row(row)[1]));
    const auto statements = group_into_statements(slices);
    for (const auto& rows : statements) {
      PgParameters parameters(rows.size() * all.table.insert.width);
      std::string sql = "INSERT " + all.table.insert.head + "VALUES (";
      for (const std::size_t row : rows)
        for (const Parameter& cell : all.row(row)) {
          const std::size_t at = parameters.size();
          sql.append(at == 0                            ? "$"
                     : at % all.table.insert.width == 0 ? "), ($"
                                                        : ", $")
              .append(std::to_string(at + 1));
          parameters.add(cell);
        }
      sql += ")" + tail;
      // Never prepare a multi-row statement. If its rows happen to be in one shard, Citus 13.0 to 13.2.0
      // caches that plan and later sends the rows of other shards to that shard too (citusdata/citus#8371).
      rows.size() == 1 ? connection().send_prepared(sql, parameters) : connection().send(sql, parameters);
    }
    return statements.size();
  }

  void send_removals(const TableChanges& changes) {
    Numbers slices;
    for (const keys::RepeatId id : changes.removed_ids) slices.push_back(keys::sender_slice(id));

    for (const auto& rows : group_into_statements(slices)) {
      std::vector<keys::RepeatId> ids;
      for (const std::size_t row : rows) ids.push_back(changes.removed_ids[row]);
      connection().send_prepared("DELETE FROM " + std::string(changes.table.name) + " WHERE " +
                                     session_.slice_condition() + "id = ANY($2)",
                                 id_parameters(ids));
    }
  }

  bool erase_responses(const std::string& encoded, std::int64_t slice) {
    const auto parameters = PgParameters::of(Numbers{slice}, encoded, Bytes{keys::erased_response});
    const std::string unerased = " WHERE " + session_.slice_condition() + "key = $2 AND answer <> $3";
    connection().send("UPDATE ringside_answers SET answer = $3" + unerased, parameters);
    // Checks that no response was missed, because a trigger or a policy can skip rows without an error.
    const PgRows left =
        connection().ask("SELECT 1 FROM ringside_answers" + unerased + " LIMIT 1", parameters);
    if (left && left.size() > 0) connection().reject(erasure_skipped_text);
    return left && left.size() == 0;
  }

  PgSession& session_;
  const std::span<const keys::Write> writes_;
  const KeyArrays& keys_;
  std::vector<keys::Written>& results_;
  std::vector<std::string> keys_with_omitted_value_;  // keys whose write omits the value
};

}  // namespace

bool write_in_postgres(PgSession& session, std::span<const keys::Write> writes, const KeyArrays& keys,
                       WallTime now, std::vector<keys::Written>& results) {
  return BatchWrite(session, writes, keys, results).run(now);
}

}  // namespace ringside::store

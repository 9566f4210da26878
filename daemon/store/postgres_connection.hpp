// A libpq connection with pipelining and timeouts, so that no call blocks for long. It also classifies
// errors. Private to store/.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <numeric>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/store/engines.hpp"
#include "daemon/store/libraries.hpp"
#include "daemon/store/postgres_endpoint.hpp"

namespace ringside::store {

// Values for lock_timeout. The longer one expires before PgConnection's own timeout would abandon the
// statement. The shorter one is for schema changes, because all statements of running members queue up behind
// a waiting schema change.
inline constexpr const char* longest_lock_wait = "2500ms";
inline constexpr const char* schema_change_lock_wait = "100ms";

// The SQLSTATE of a division by zero, which our statements provoke on purpose to abort their transaction.
inline constexpr std::string_view division_by_zero = "22012";

// Type OIDs. They are the same in every PostgreSQL (pg_type.dat) and in compatible servers.
enum PgType : Oid {
  pg_bytes = 17,
  pg_number = 20,
  pg_text = 25,
  pg_bytes_array = 1001,
  pg_text_array = 1009,
  pg_number_array = 1016
};

// Parameters of a statement, in the binary format. Texts and bytes are not copied.
class PgParameters {
 public:
  explicit PgParameters(std::size_t most);
  template <class... Values>
  [[nodiscard]] static PgParameters of(const Values&... values) {
    PgParameters parameters(sizeof...(values));
    (parameters.add(values), ...);
    return parameters;
  }

  void add(const Parameter&);
  // These three overloads add one array parameter, and copy its elements. add_column() takes every `step`th
  // cell, and those cells must all have the same type.
  void add_column(std::span<const Parameter> cells, std::size_t step);
  void add(std::span<const std::string> array);
  void add(std::span<const std::int64_t> array);
  [[nodiscard]] std::size_t size() const { return types_.size(); }
  [[nodiscard]] std::size_t bytes() const {
    return std::accumulate(lengths_.begin(), lengths_.end(), std::size_t{0});
  }

 private:
  friend class PgConnection;
  void add_array(PgType element, PgType array, std::span<const Parameter> cells, std::size_t step);
  void append(PgType, std::string_view value);

  std::vector<Oid> types_;
  std::vector<const char*> values_;
  std::vector<int> lengths_;
  std::vector<std::string> encoded_;  // owns the binary form of number and array parameters
  std::size_t rows_ = 0;              // the length of the longest array
};

// The result of a statement, in the binary format.
class PgRows {
 public:
  PgRows() = default;
  explicit PgRows(PGresult* result) : result_(result) {}

  explicit operator bool() const { return result_ != nullptr; }
  [[nodiscard]] PGresult* get() const { return result_.get(); }
  [[nodiscard]] int size() const { return libpq()->PQntuples(get()); }
  [[nodiscard]] int width() const { return libpq()->PQnfields(get()); }
  [[nodiscard]] bool is_null(int row, int column) const {
    return libpq()->PQgetisnull(get(), row, column) != 0;
  }
  [[nodiscard]] std::string_view text(int row, int column) const {
    return {libpq()->PQgetvalue(get(), row, column),
            static_cast<std::size_t>(libpq()->PQgetlength(get(), row, column))};
  }
  [[nodiscard]] std::int64_t number(int row, int column) const;

 private:
  struct FreeResult {
    void operator()(PGresult* result) const { libpq()->PQclear(result); }
  };
  std::unique_ptr<PGresult, FreeResult> result_;
};

class PgConnection {
 public:
  // Who uses the connection. A member never leaves a transaction idle, so a member's transaction that stalls
  // for 10 s gets terminated. A copy (a backup or restore) is exempt, because it may be waiting for a slow
  // file or pipe.
  enum class Client : std::uint8_t { member, copy };

  explicit PgConnection(std::shared_ptr<PgEndpoint> endpoint, Client client = Client::member)
      : endpoint_(std::move(endpoint)), client_(client) {}
  [[nodiscard]] PgEndpoint& endpoint() const { return *endpoint_; }

  // Returns false on error; see failure().
  [[nodiscard]] bool connect();
  // Whether the connection is open, as far as we can tell without a round trip. Closes the connection if it
  // belongs to an earlier generation of the endpoint, which means that it may point to a former primary.
  [[nodiscard]] bool is_open();
  [[nodiscard]] bool is_pooled() const { return is_pooled_; }
  // Waits up to 2 s for the server to finish a statement whose result we gave up on. A blocked server process
  // doesn't notice that its connection was closed, so without this wait such processes could pile up. Returns
  // false on error (see failure()), and the caller must then send no other statement.
  [[nodiscard]] bool await_abandoned_statement();
  [[nodiscard]] bool has_abandoned_statement() const { return abandoned_ != Abandoned::nothing; }
  // Call after a read-only round trip has failed. It permits await_abandoned_statement() to cancel the
  // statement if it is still running.
  void allow_cancel() { abandoned_only_reads_ = has_abandoned_statement(); }
  // Sets how long the server may be silent before a statement is abandoned. A round trip that sends megabytes
  // or thousands of rows gets more time. Returns the previous value.
  Millis set_timeout(Millis timeout) { return std::exchange(timeout_, timeout); }

  // Queues a statement for results(). The parameters are copied.
  void send(const std::string& sql, const PgParameters& = PgParameters(0));
  // Like send(), but the server parses the statement only once. Behind a pool this falls back to send().
  void send_prepared(const std::string& sql, const PgParameters& = PgParameters(0));
  // Runs the queued statements in one round trip, and returns one result for each. They form one transaction,
  // unless they are part of an explicit transaction block. Returns nullopt on error (see failure()), and any
  // open transaction has then ended.
  [[nodiscard]] std::optional<std::vector<PgRows>> results() { return results({}); }
  // Like send() and results(), but returns only the last result; null on error.
  [[nodiscard]] PgRows ask(const std::string& sql, const PgParameters& = PgParameters(0));
  // Like ask(), but streams the rows to `on_rows` instead of buffering them. No other statement may be
  // queued. If `on_rows` returns false, the connection is closed. Returns false in that case, and on error.
  using OnRows = std::function<bool(const PgRows&)>;
  [[nodiscard]] bool scan(const std::string& sql, const OnRows& on_rows);

  // After LISTEN, the socket becomes readable when a notification arrives, and is_open() reads it.
  [[nodiscard]] int socket() const { return libpq()->PQsocket(connection_.get()); }
  [[nodiscard]] PGnotify* take_notification() {
    return libpq()->PQnotifies(connection_.get());
  }  // null: none

  // Records the error that a standby served a read, and closes the connection.
  void refuse_standby();
  // Rolls back, and records `message` as if a trigger had raised it, so that the row counts as rejected.
  void reject(std::string_view message);

  // Details of the last failed call.
  [[nodiscard]] const Failure& failure() const { return failure_; }
  [[nodiscard]] const std::string& message() const { return message_; }  // error text, no prefix or remedy
  [[nodiscard]] std::string_view sqlstate() const { return sqlstate_; }
  // Whether the failure was a serialization failure or deadlock: nothing has changed and a retry may succeed.
  [[nodiscard]] bool is_retryable_conflict() const { return sqlstate_ == "40001" || sqlstate_ == "40P01"; }
  [[nodiscard]] bool hit_lock_timeout() const { return sqlstate_ == "55P03"; }
  // Whether the last failure may have been caused by a row rather than by the connection or the server. If
  // so, nothing was changed.
  [[nodiscard]] bool may_be_row_error() const;
  // Whether the last round trip failed for a reason other than a row.
  [[nodiscard]] bool has_server_failed() const { return has_failed_ && !may_be_row_error(); }

  [[nodiscard]] std::string database() const;  // database and host, for error messages
  [[nodiscard]] bool is_cockroach() const {
    return libpq()->PQparameterStatus(connection_.get(), "crdb_version") != nullptr;
  }
  // False for CockroachDB and YugabyteDB, which lack advisory locks and ctid.
  [[nodiscard]] bool is_postgres() const;

 private:
  // Why we stopped waiting for a statement that may still be running on the server.
  enum class Abandoned : std::uint8_t { nothing, on_error, on_silence };
  struct CloseConnection {
    void operator()(PGconn* connection) const { libpq()->PQfinish(connection); }
  };

  // Records a command that was passed to libpq. `sent` is libpq's return value.
  void record_queued_command(int sent, std::string prepared_sql = {});
  [[nodiscard]] std::optional<std::vector<PgRows>> results(const OnRows& on_single_row);
  // These three return false if the connection is lost.
  [[nodiscard]] bool receive_results(std::vector<PgRows>& into, const OnRows& on_single_row = {});
  [[nodiscard]] bool wait_for_result(Millis timeout);
  void record_failure(std::string_view sqlstate, std::string_view message);
  void record_statement_error(const PGresult* error);
  [[nodiscard]] bool run_ignoring_error(const std::string& sql);
  void record_lost_connection();  // records libpq's error, and closes the connection

  std::shared_ptr<PgEndpoint> endpoint_;
  Client client_;
  // Included in the text of every statement, so that we can find our statements in pg_stat_activity.
  std::string tag_ = (client_ == Client::member ? "ringside_member_" : "ringside_copy_") + new_id();
  Instant next_stalled_search_{};  // earliest time to search for stalled transactions again
  std::unique_ptr<PGconn, CloseConnection> connection_;
  std::uint64_t generation_ = 0;  // the endpoint's generation when this connection was opened
  Millis timeout_{3000};
  bool is_pooled_ = false, has_failed_ = false, abandoned_only_reads_ = false;
  Abandoned abandoned_ = Abandoned::nothing;
  std::map<std::string, std::string> prepared_names_;  // maps SQL text to its prepared statement's name
  std::uint64_t prepared_name_count_ = 0;              // counter for unique names of prepared statements
  // One item per queued command: the SQL that it prepares, or "" if it executes a statement.
  std::vector<std::string> queued_commands_;
  std::size_t queued_bytes_ = 0, queued_rows_ = 0;  // the size of their parameters
  Failure failure_;
  std::string message_, sqlstate_;
};

}  // namespace ringside::store

// A PostgreSQL connection on which no call blocks for long. It also classifies errors. Private to store/.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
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

// Values of lock_timeout. The longer one ends a wait before PgConnection would abandon the statement. The shorter
// one is for a change of the tables, because all statements of running members wait behind it.
inline constexpr const char* longest_lock_wait = "2500ms";
inline constexpr const char* conversion_lock_wait = "100ms";

// The SQLSTATE by which a statement of ringside makes its own transaction fail.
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
  // These three add an array, and copy its elements. add_column() takes every `step`th cell; they have one type.
  void add_column(std::span<const Parameter> cells, std::size_t step);
  void add(std::span<const std::string> array);
  void add(std::span<const std::int64_t> array);
  [[nodiscard]] std::size_t size() const { return types_.size(); }

 private:
  friend class PgConnection;
  void add_array(PgType element, PgType array, std::span<const Parameter> cells, std::size_t step);
  void append(PgType, std::string_view value);

  std::vector<Oid> types_;
  std::vector<const char*> values_;
  std::vector<int> lengths_;
  std::vector<std::string> encoded_;  // owns the binary form of number and array parameters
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
  struct Clear {
    void operator()(PGresult* result) const { libpq()->PQclear(result); }
  };
  std::unique_ptr<PGresult, Clear> result_;
};

class PgConnection {
 public:
  // A member never lets the server wait in a transaction, so such a transaction is ended after 10 s. A copy
  // may wait for a slow file or pipe.
  enum class Client : std::uint8_t { member, copy };

  explicit PgConnection(std::shared_ptr<PgEndpoint> endpoint, Client client = Client::member)
      : endpoint_(std::move(endpoint)), client_(client) {}
  [[nodiscard]] PgEndpoint& endpoint() const { return *endpoint_; }

  // Returns false on error; see failure().
  [[nodiscard]] bool connect();
  // Whether the connection is open, as far as is known without a round trip. Closes one of an earlier generation.
  [[nodiscard]] bool is_open();
  [[nodiscard]] bool is_pooled() const { return is_pooled_; }
  // Waits up to 2 s for the server to end a statement that got no result. A blocked server process does not
  // notice that its connection was closed, so such processes could pile up. Returns false on error: see
  // failure(), and send no other statement.
  [[nodiscard]] bool await_abandoned();
  [[nodiscard]] bool has_abandoned() const { return abandoned_ != Abandoned::nothing; }
  // Call after a failed round trip that only read. If it is still running, await_abandoned() then cancels it.
  void allow_cancel() { abandoned_only_reads_ = has_abandoned(); }
  // Sets how long the server may be silent before a statement is abandoned. Returns the previous value.
  Millis set_timeout(Millis timeout) { return std::exchange(timeout_, timeout); }

  // Queues a statement for results(). The parameters are copied.
  void send(const std::string& sql, const PgParameters& = PgParameters(0));
  // Like send(), but the server parses the statement only once, unless there is a pool.
  void send_prepared(const std::string& sql, const PgParameters& = PgParameters(0));
  // Runs the queued statements in one round trip, and returns a result for each. They are one transaction,
  // unless they are in a transaction block. nullopt: see failure(); any transaction has ended.
  [[nodiscard]] std::optional<std::vector<PgRows>> results() { return results({}); }
  // Like send() and results(), but returns only the last result; null on error.
  [[nodiscard]] PgRows ask(const std::string& sql, const PgParameters& = PgParameters(0));
  // Like ask(), but passes on the rows as they arrive, so that they need no memory. Nothing may be queued. If
  // `on_rows` returns false, the connection is closed. Returns false then, and on error.
  using OnRows = std::function<bool(const PgRows&)>;
  [[nodiscard]] bool scan(const std::string& sql, const OnRows& on_rows);

  // Records that a standby has answered a read, and closes the connection.
  void refuse_standby();
  // Rolls back, and records `message` as a trigger's error, so that the row counts as rejected.
  void reject(std::string_view message);

  // Details of the last failed call.
  [[nodiscard]] const Failure& failure() const { return failure_; }
  [[nodiscard]] const std::string& message() const { return message_; }  // error text, no prefix or remedy
  [[nodiscard]] std::string_view sqlstate() const { return sqlstate_; }
  // Whether the failure was a serialization failure or deadlock: nothing has changed and a retry may succeed.
  [[nodiscard]] bool may_repeat() const { return sqlstate_ == "40001" || sqlstate_ == "40P01"; }
  [[nodiscard]] bool met_lock() const { return sqlstate_ == "55P03"; }
  // Whether a row, not the connection or server, may have caused the last failure. If so, nothing changed.
  [[nodiscard]] bool may_be_of_row() const;
  // Whether the last round trip has failed, and not because of a row.
  [[nodiscard]] bool has_server_failed() const { return has_failed_ && !may_be_of_row(); }

  [[nodiscard]] std::string database() const;  // database and host, for error messages
  [[nodiscard]] bool is_cockroach() const {
    return libpq()->PQparameterStatus(connection_.get(), "crdb_version") != nullptr;
  }
  // False for CockroachDB and YugabyteDB, which lack advisory locks and ctid.
  [[nodiscard]] bool is_postgres() const;

 private:
  enum class Abandoned : std::uint8_t { nothing, on_error, on_silence };
  struct Finish {
    void operator()(PGconn* connection) const { libpq()->PQfinish(connection); }
  };

  void queue(int sent, std::string prepares = {});
  [[nodiscard]] std::optional<std::vector<PgRows>> results(const OnRows& on_single_row);
  [[nodiscard]] bool receive(std::vector<PgRows>& into, const OnRows& on_single_row = {});
  [[nodiscard]] bool wait();
  void fail(std::string_view sqlstate, std::string_view message);
  void fail_with(const PGresult* error);
  [[nodiscard]] bool run_unchecked(const std::string& sql);
  void fail_lost();  // records libpq's error, and closes the connection

  std::shared_ptr<PgEndpoint> endpoint_;
  Client client_;
  // Is part of each statement's text, so that pg_stat_activity shows it.
  std::string tag_ = (client_ == Client::member ? "ringside_member_" : "ringside_copy_") + new_id();
  Instant next_search_{};  // for stalled transactions
  std::unique_ptr<PGconn, Finish> connection_;
  std::uint64_t generation_ = 0;
  Millis timeout_{3000};
  bool is_pooled_ = false, has_failed_ = false, abandoned_only_reads_ = false;
  Abandoned abandoned_ = Abandoned::nothing;
  std::map<std::string, std::string> prepared_;  // the name for each prepared text
  std::uint64_t names_ = 0;
  std::vector<std::string> queued_;  // for each queued command the text that it prepares; empty: it runs one
  Failure failure_;
  std::string message_, sqlstate_;
};

}  // namespace ringside::store

// A PostgreSQL connection on which no call blocks for long. It also classifies errors. Private to store/.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/store/engines.hpp"
#include "daemon/store/libraries.hpp"

namespace ringside::store {

// Type OIDs. They are the same in every PostgreSQL (pg_type.dat) and in compatible servers.
enum PgType : Oid {
  pg_bytes = 17,
  pg_number = 20,
  pg_text = 25,
  pg_bytes_array = 1001,
  pg_text_array = 1009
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
  void add(std::span<const std::string> array, PgType element = pg_text);  // copies the texts or bytes
  void add_text(std::string_view text) { append(pg_text, text); }

 private:
  friend class PgConnection;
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
  explicit PgConnection(std::string url) : url_(std::move(url)) {}

  // Checks that libpq is installed and can parse the URL.
  [[nodiscard]] Answer<void> check() const;

  // Returns false on error; see failure().
  [[nodiscard]] bool connect();
  // Whether the connection is open, as far as is known without a round trip to the server.
  [[nodiscard]] bool is_open();
  void close() { connection_.reset(); }
  // Waits up to 2 s for the server to end a statement that was abandoned after a timeout. A blocked server
  // process does not notice that its connection was closed, so such processes could pile up. Returns false on
  // error: see failure(), and send no other statement.
  [[nodiscard]] bool await_abandoned();
  // Runs a statement. Returns null on error; see failure(). A statement with a `name` is prepared: the server
  // parses it once and keeps it for the lifetime of the connection.
  [[nodiscard]] PgRows ask(const std::string& sql, const PgParameters& = PgParameters(0),
                           const std::string& name = {});

  // Records `message` as a trigger's error, so that may_be_of_row() is true and the row counts as rejected.
  void reject(std::string_view message) { fail("P0001", message); }

  // Details of the last failed call.
  [[nodiscard]] const Failure& failure() const { return failure_; }
  [[nodiscard]] const std::string& message() const { return message_; }  // error text, no prefix or remedy
  [[nodiscard]] std::string_view sqlstate() const { return sqlstate_; }
  // Whether the failure was a serialization failure or deadlock: nothing has changed and a retry may succeed.
  [[nodiscard]] bool may_repeat() const { return sqlstate_ == "40001" || sqlstate_ == "40P01"; }
  [[nodiscard]] bool met_lock() const { return sqlstate_ == "55P03"; }
  // Whether a row, not the connection or server, may have caused the last failure. If so, nothing changed.
  [[nodiscard]] bool may_be_of_row() const;

  [[nodiscard]] std::string database() const;  // database and host, for error messages
  [[nodiscard]] bool is_cockroach() const {
    return libpq()->PQparameterStatus(connection_.get(), "crdb_version") != nullptr;
  }
  [[nodiscard]] bool is_yugabyte() const {
    const char* const version = libpq()->PQparameterStatus(connection_.get(), "server_version");
    return version != nullptr && std::string_view(version).find("-YB-") != std::string_view::npos;
  }

 private:
  [[nodiscard]] PgRows result();
  [[nodiscard]] bool wait();
  void fail(std::string_view sqlstate, std::string_view message);
  PgRows fail_lost();  // records libpq's error, closes the connection, and returns null

  struct Finish {
    void operator()(PGconn* connection) const { libpq()->PQfinish(connection); }
  };
  std::string url_;
  std::unique_ptr<PGconn, Finish> connection_;
  std::set<std::string> prepared_;  // names of the prepared statements
  Failure failure_;
  std::string message_, sqlstate_;
  int abandoned_ = 0;  // pid of the server process whose statement was abandoned; 0: none
};

}  // namespace ringside::store

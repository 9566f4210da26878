// A PostgreSQL connection on which no call blocks for long. It also classifies errors. Private to store/.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/store/libraries.hpp"
#include "daemon/store/store.hpp"

namespace ringside::store {

// Parameters of a statement, in the binary format. Texts and bytes are not copied.
class PgParameters {
 public:
  explicit PgParameters(std::size_t most) {
    types_.reserve(most);
    values_.reserve(most);
    lengths_.reserve(most);
    numbers_.reserve(most);  // values_ points into it
  }
  void add_text(const std::string& text) { add(text_type, text.data(), text.size()); }
  void add_bytes(const std::string& bytes) { add(bytes_type, bytes.data(), bytes.size()); }
  void add_no_bytes() { add(bytes_type, nullptr, 0); }
  void add_number(std::int64_t);
  void add_texts(const std::string& array) { add(texts_type, array.data(), array.size()); }
  void add_byte_strings(const std::string& array) { add(byte_strings_type, array.data(), array.size()); }

  [[nodiscard]] int size() const { return static_cast<int>(types_.size()); }
  [[nodiscard]] const Oid* types() const { return types_.data(); }
  [[nodiscard]] const char* const* values() const { return values_.data(); }
  [[nodiscard]] const int* lengths() const { return lengths_.data(); }

  // Type OIDs. They are the same in every PostgreSQL (pg_type.dat) and in compatible servers.
  static constexpr Oid bytes_type = 17, number_type = 20, text_type = 25, byte_strings_type = 1001,
                       texts_type = 1009;

 private:
  void add(Oid type, const char* value, std::size_t length) {
    types_.push_back(type);
    values_.push_back(value);
    lengths_.push_back(static_cast<int>(length));
  }

  std::vector<Oid> types_;
  std::vector<const char*> values_;
  std::vector<int> lengths_;
  std::vector<std::array<char, 8>> numbers_;
};

// Encodes texts or byte strings as one array parameter, for PgParameters::add_texts and add_byte_strings.
[[nodiscard]] std::string pg_array(std::span<const std::string>, Oid element = PgParameters::text_type);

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
  // Waits up to 2 s for an abandoned statement to end. A blocked server process does not notice that its
  // connection was closed, so such processes could pile up. If false, see failure() and send nothing else.
  [[nodiscard]] bool await_abandoned();
  // Runs a statement. Returns null on error; see failure(). A statement with a `name` is prepared: the server
  // parses it once and keeps it for the lifetime of the connection.
  [[nodiscard]] PgRows ask(const std::string& sql, const PgParameters& = PgParameters(0),
                           const std::string& name = {});

  // Makes the last call a failure, as if a trigger had raised this error.
  void reject(std::string_view message) { fail("P0001", message); }

  // Details of the last failed call.
  [[nodiscard]] const Failure& failure() const { return failure_; }
  [[nodiscard]] const std::string& message() const { return message_; }  // without a remedy
  [[nodiscard]] std::string_view sqlstate() const { return sqlstate_; }
  // The failed statement has changed nothing, and a retry may succeed.
  [[nodiscard]] bool may_repeat() const { return sqlstate_ == "40001" || sqlstate_ == "40P01"; }
  [[nodiscard]] bool met_lock() const { return sqlstate_ == "55P03"; }
  // The failed statement has changed nothing, and neither the connection nor the server's state caused it.
  [[nodiscard]] bool may_be_of_row() const;

  [[nodiscard]] std::string database() const;  // for messages
  [[nodiscard]] bool is_cockroach() const {
    return libpq()->PQparameterStatus(connection_.get(), "crdb_version") != nullptr;
  }

 private:
  [[nodiscard]] PgRows answer();
  [[nodiscard]] bool wait();
  void fail(std::string_view sqlstate, std::string_view message);
  void fail_lost();

  struct Finish {
    void operator()(PGconn* connection) const { libpq()->PQfinish(connection); }
  };
  std::string url_;
  std::unique_ptr<PGconn, Finish> connection_;
  std::set<std::string> kept_;  // names of the prepared statements
  Failure failure_;
  std::string message_, sqlstate_;
  int abandoned_ = 0;  // pid of the server process whose statement was abandoned; 0: none
};

}  // namespace ringside::store

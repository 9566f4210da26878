// A transaction on all tables of a store, for copy() and renew(). Private to store/.
#pragma once

#include "daemon/store/engines.hpp"
#include "daemon/store/schema.hpp"

namespace ringside::store {

// The transaction is rolled back unless commit() is called. After an error only the destructor may be called.
class Tables {
 public:
  enum class Use : std::uint8_t {
    read,     // reads one snapshot, and changes nothing
    change,   // blocks the members' writes until the commit
    replace,  // fails if the store is in use, and keeps members out. The store need not exist
  };
  using RowHandler = std::function<Answer<void>(const ResultRow&)>;  // an error aborts the statement

  virtual ~Tables() = default;

  virtual Answer<void> run(const std::string& sql, const RowHandler& = {}) = 0;
  // `into` is a table name followed by a list of `width` columns. `cells` is in row-major order.
  virtual Answer<void> insert(const std::string& into, std::span<const Parameter> cells,
                              std::size_t width) = 0;
  // Publishes a new generation (the number that changes with each copy or restore) to the servers that have
  // no ringside_store table (the Citus workers).
  virtual Answer<void> announce(keys::Generation) = 0;
  // Makes the rows that apps write from now on follow those that were inserted. Apps can't write to a file.
  virtual Answer<void> advance_sequences() { return {}; }
  virtual Answer<void> commit_and_continue() = 0;  // only for Use::replace
  virtual Answer<void> commit() = 0;               // for Use::read: fails unless all reads saw one snapshot

  // --- the store as it was when the transaction began
  std::string where;                 // names the store in error messages
  std::string value = "value";       // SQL expression that reads ringside_state.value
  Contents has;                      // the store's identity, and the tables and indexes that exist
  std::vector<std::string> missing;  // SQL that creates the missing tables, indexes and triggers
  WallTime now{};                    // by the store's clock
};

// Both functions connect to the store and begin the transaction.
Answer<std::unique_ptr<Tables>> file_tables(const std::string& path, const Schema&, Tables::Use);
Answer<std::unique_ptr<Tables>> postgres_tables(const Options&, Tables::Use);

}  // namespace ringside::store

// Manages the connection of one Store to its PostgreSQL server. It reconnects when needed, checks that the
// server holds the expected store, and begins transactions. Private to store/.
//
// Behind a connection pool, no state is kept in the server's session, not even prepared statements. So the
// pool may run each transaction on a different connection.
//
// Server 0 is the only server or, with Citus, the coordinator. A slice is a fixed range of key hashes, and a
// Citus shard holds the rows of several slices. A store's generation changes whenever it is copied or
// restored, so that writes based on older rows are refused.
#pragma once

#include <memory>
#include <mutex>
#include <optional>

#include "daemon/store/citus.hpp"
#include "daemon/store/postgres_connection.hpp"
#include "daemon/store/schema.hpp"
#include "daemon/store/sql.hpp"

namespace ringside::store {

// The state that all sessions of a process share.
class PgDatabase {
 public:
  // What the sessions have found out about the store so far.
  struct Known {
    Identity identity{};          // the id is empty until a session has reached the store
    CitusShardsPtr shards{};      // null: the tables are not distributed by slices
    bool is_distributed = false;  // by slices or in any other way, such as a distributed schema
  };

  PgDatabase(Options given, PgSettings settings)
      : options(std::move(given)),
        endpoint(std::make_shared<PgEndpoint>(std::move(settings), options.password)) {}

  [[nodiscard]] Known known() const {
    const std::lock_guard lock(mutex_);
    return known_;
  }
  // Shares what one session has found out with the others.
  void remember(Known known) {
    const std::lock_guard lock(mutex_);
    known_ = std::move(known);
  }
  void remember(keys::Generation generation) {
    const std::lock_guard lock(mutex_);
    known_.identity.generation = generation;
  }
  // Why a function couldn't be installed; empty: all are in place.
  [[nodiscard]] std::string function_warning() const {
    const std::lock_guard lock(mutex_);
    return function_warning_;
  }
  void set_function_warning(std::string warning) {
    const std::lock_guard lock(mutex_);
    function_warning_ = std::move(warning);
  }

  const Options options;
  const std::shared_ptr<PgEndpoint> endpoint;  // of server 0
  // After a schema change has timed out on a lock, only one session at a time may retry it.
  std::mutex schema_change_lock;

 private:
  mutable std::mutex mutex_;
  Known known_;
  std::string function_warning_;
};

// The store's contents according to the system catalog of server 0.
struct PgContents : Contents {
  std::vector<std::string> missing{};          // SQL that creates the missing tables and indexes
  std::vector<std::string> invalid_indexes{};  // CREATE INDEX CONCURRENTLY is running, or has failed
  std::vector<std::string> filtered_tables{};  // a row-level security policy may hide rows from this user
  bool has_citus = false;
};
// Returns the end of an error message: the tables' names, and how to let this user see all their rows.
[[nodiscard]] std::string row_security_advice(const std::vector<std::string>& tables);
// Reads the store's identity and its list of tables and indexes. Fails if this member must not use the store.
[[nodiscard]] Answer<PgContents> read_contents(PgConnection&, const Expected&);

// The arguments of the advisory lock that shows that the store is in use. Members take it in shared mode, and
// a backup or restore that needs the store to itself takes it exclusively. The first argument is "ring" in
// ASCII.
inline constexpr const char* in_use_lock = "1919512167, hashtext(current_schema())";

class PgSession {
 public:
  PgSession(std::shared_ptr<PgDatabase> database, keys::ServerId server)
      : database_(std::move(database)), server_(server), direct_{PgConnection(database_->endpoint)} {}

  // Call before each transaction. For a Citus worker, this chooses between a direct connection and a detour
  // through the coordinator. The accessors below describe the chosen connection.
  [[nodiscard]] Answer<void> connect(bool retries_direct = false);
  [[nodiscard]] Answer<Status> status();  // the server's health check
  // Refreshes the generation in identity(). Otherwise only status() notices a new generation.
  [[nodiscard]] Answer<void> refresh_generation();

  [[nodiscard]] PgConnection& connection() { return (detour_ ? *detour_ : direct_).connection; }
  [[nodiscard]] const std::shared_ptr<PgEndpoint>& coordinator() const { return database_->endpoint; }
  [[nodiscard]] const Schema& schema() const { return *database_->options.schema; }
  [[nodiscard]] const Identity& identity() const { return known_.identity; }
  [[nodiscard]] const CitusShards* shards() const { return known_.shards.get(); }  // null: not distributed
  [[nodiscard]] bool is_distributed() const { return known_.is_distributed; }
  // Whether Citus forwards our statements to other nodes. A statement that spans shards then needs a
  // two-phase commit.
  [[nodiscard]] bool is_forwarded_by_citus() const { return is_distributed() && (!worker_ || detour_); }

  // Returns the start of a WHERE condition that takes an array of slices as $1. It is empty except with
  // Citus, which needs the slices to find the shards.
  [[nodiscard]] std::string slice_condition() const {
    return shards() == nullptr ? "" : "slice = ANY($1) AND ";
  }
  // Replaces each in_shard_sql in the statement with slice_condition().
  [[nodiscard]] std::string with_slice_condition(std::string sql) const {
    for (std::size_t at = 0; (at = sql.find(in_shard_sql, at)) != std::string::npos;)
      sql.replace(at, in_shard_sql.size(), slice_condition());
    return sql;
  }
  // Returns the start of an upsert's ON CONFLICT clause for a table with this primary key column.
  [[nodiscard]] std::string on_conflict_sql(const std::string& column) const {
    const bool has_slice = identity().format == distributed_format;
    return " ON CONFLICT (" + column + (has_slice ? ", slice" : "") + ") DO UPDATE SET ";
  }
  [[nodiscard]] int shard_of(std::int64_t slice) const {
    return shards() == nullptr ? 0 : shards()->shard_of[static_cast<std::size_t>(slice)];
  }

  // Runs the statements that `send` queues in one transaction and one round trip. Forces index scans, and
  // checks that the server is the primary. Returns the statements' results, or nullopt on error (see
  // connection().failure()).
  [[nodiscard]] std::optional<std::vector<PgRows>> run(const std::function<void(PgConnection&)>& send);
  // Connects, and runs one statement that ends with a RETURNING clause, without the settings of run().
  [[nodiscard]] Answer<void> run_single_statement(const std::string& sql, const PgParameters&, const OnRow&);
  // Both queue the setup for a write, including its lock timeout. Set `searches` if the statement must use
  // indexes, as in run(). Set `continues` if the block's COMMIT will be sent in a later round trip.
  void begin_statement(bool searches);
  void begin_block(bool continues);

 private:
  // A connection, and what has been established on it since it was opened.
  struct Link {
    PgConnection connection;
    bool is_checked = false;  // we have verified that the server holds the expected store
    bool holds_in_use_lock = false;
  };
  // Verifies that a newly opened connection leads to the expected store.
  using ServerCheck = Answer<void> (PgSession::*)(PgConnection&);

  [[nodiscard]] Answer<void> open_link(Link&, ServerCheck);
  [[nodiscard]] Answer<void> connect_to_worker(bool retries_direct);
  [[nodiscard]] Answer<void> open_detour();
  [[nodiscard]] Answer<void> prepare_tables(PgConnection&);
  [[nodiscard]] Answer<void> check_worker(PgConnection&);
  [[nodiscard]] Answer<void> check_detour(PgConnection&);
  // Records the store's identity and its distribution, for all sessions.
  [[nodiscard]] Answer<void> remember(Identity, bool has_citus);

  const std::shared_ptr<PgDatabase> database_;
  const keys::ServerId server_;
  PgDatabase::Known known_;
  std::shared_ptr<CitusWorker> worker_;  // null if this session connects to server 0
  Link direct_;
  std::optional<Link> detour_;  // to the coordinator, while the worker cannot be reached directly
  std::string detour_cause_;
  Instant retry_direct_at_{};
  std::uint64_t detour_checks_ = 0;  // counts the detour's checks: one on opening, one after each failure
};

}  // namespace ringside::store

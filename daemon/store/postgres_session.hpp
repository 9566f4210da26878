// The connection of one Store to its PostgreSQL server. It connects again when needed, checks that the server
// has the right store, and begins transactions. Private to store/.
//
// Nothing is kept in the server's session, except prepared statements where there is no pool. So a pool may
// give each transaction another connection.
#pragma once

#include <memory>
#include <mutex>
#include <optional>

#include "daemon/store/citus.hpp"
#include "daemon/store/postgres_connection.hpp"
#include "daemon/store/schema.hpp"

namespace ringside::store {

// What all sessions of a process share.
class PgDatabase {
 public:
  struct Known {
    Identity identity{};          // an empty id: no session has reached the store yet
    CitusShardsPtr shards{};      // null: the tables are not distributed by slices
    bool is_distributed = false;  // by slices, or in another way, as in a distributed schema
  };

  PgDatabase(Options given, PgSettings settings)
      : options(std::move(given)),
        endpoint(std::make_shared<PgEndpoint>(std::move(settings), options.password)) {}

  [[nodiscard]] Known known() const {
    const std::lock_guard lock(mutex_);
    return known_;
  }
  void learn(Known known) {
    const std::lock_guard lock(mutex_);
    known_ = std::move(known);
  }
  void learn(keys::Generation generation) {
    const std::lock_guard lock(mutex_);
    known_.identity.generation = generation;
  }

  const Options options;
  const std::shared_ptr<PgEndpoint> endpoint;  // of server 0
  std::mutex converting;  // lets only one session at a time retry a conversion that has met a lock

 private:
  mutable std::mutex mutex_;
  Known known_;
};

// A regular expression for the names of the store's tables.
inline constexpr std::string_view own_tables =
    "^ringside_(state|answers|messages|streams|chunks|sockets|members|store)$";

// What the catalog of server 0 says of the store.
struct PgContents : Contents {
  std::vector<std::string> missing{};          // see missing_parts()
  std::vector<std::string> invalid_indexes{};  // CREATE INDEX CONCURRENTLY is running, or has failed
  std::vector<std::string> filtered_tables{};  // a row-level security policy may hide rows from this user
  bool has_citus = false;
};
// Names the tables, and says how to let this user see all their rows.
[[nodiscard]] std::string row_security_advice(const std::vector<std::string>& tables);
// Fails if this ringside must not use the store.
[[nodiscard]] Answer<PgContents> read_contents(PgConnection&, const Expected&);

// The arguments of the advisory lock by which a member shows that it uses the store. Members share it, and a copy
// that needs the store for itself takes it alone. The first is "ring" in ASCII.
inline constexpr const char* use_lock = "1919512167, hashtext(current_schema())";

class PgSession {
 public:
  PgSession(std::shared_ptr<PgDatabase> database, keys::ServerId server)
      : database_(std::move(database)), server_(server), direct_{PgConnection(database_->endpoint)} {}

  // Call before each transaction. The functions below describe the connection that it has chosen.
  [[nodiscard]] Answer<void> connect(bool retries_direct = false);
  [[nodiscard]] Answer<Status> status();          // see Store::status()
  [[nodiscard]] Answer<void> learn_generation();  // for identity(); otherwise only status() notices a new one

  [[nodiscard]] PgConnection& connection() { return (detour_ ? *detour_ : direct_).connection; }
  [[nodiscard]] const Identity& identity() const { return known_.identity; }
  [[nodiscard]] const CitusShards* shards() const { return known_.shards.get(); }  // see PgDatabase::Known
  [[nodiscard]] bool is_distributed() const { return known_.is_distributed; }
  // Whether Citus passes statements on to other nodes. One that spans shards then needs a two-phase commit.
  [[nodiscard]] bool is_indirect() const { return is_distributed() && (!worker_ || detour_); }

  // Begins a WHERE clause whose $1 is an array of slices. Only Citus needs them, to find the shards.
  [[nodiscard]] std::string in_slices() const { return shards() == nullptr ? "" : "slice = ANY($1) AND "; }
  [[nodiscard]] std::string on_conflict(const std::string& column) const {
    const bool has_slice = identity().format == distributed_format;
    return " ON CONFLICT (" + column + (has_slice ? ", slice" : "") + ") DO UPDATE SET ";
  }
  [[nodiscard]] int shard_of(std::int64_t slice) const {
    return shards() == nullptr ? 0 : shards()->shard_of[static_cast<std::size_t>(slice)];
  }

  // Runs the statements that `send` sends, in one transaction and one round trip, on the primary and with
  // index scans. Returns their results; nullopt: see connection().failure().
  [[nodiscard]] std::optional<std::vector<PgRows>> run(const std::function<void(PgConnection&)>& send);
  // Connects, and runs one statement that ends with a RETURNING clause, without the settings of run().
  [[nodiscard]] Answer<void> run_alone(const std::string& sql, const PgParameters&, const OnRow&);
  // These two send what precedes a write, and limit its waits for locks. `searches`: the statement must use indexes,
  // as in run(). `continues`: the block's COMMIT comes in a later round trip.
  void begin_statement(bool searches);
  void begin_block(bool continues);

 private:
  struct Link {
    PgConnection connection;
    bool is_checked = false;  // the server has the right store
    bool has_use_lock = false;
  };
  using Check = Answer<void> (PgSession::*)(PgConnection&);

  [[nodiscard]] Answer<void> open(Link&, Check);
  [[nodiscard]] Answer<void> connect_to_worker(bool retries_direct);
  [[nodiscard]] Answer<void> open_detour();
  [[nodiscard]] Answer<void> prepare_tables(PgConnection&);
  [[nodiscard]] Answer<void> check_worker(PgConnection&);
  [[nodiscard]] Answer<void> check_detour(PgConnection&);
  [[nodiscard]] Answer<void> learn(Identity, bool has_citus);

  const std::shared_ptr<PgDatabase> database_;
  const keys::ServerId server_;
  PgDatabase::Known known_;
  std::shared_ptr<CitusWorker> worker_;  // null: the session is with server 0
  Link direct_;
  std::optional<Link> detour_;  // to the coordinator, while the worker cannot be reached directly
  std::string detour_cause_;
  Instant retry_direct_at_{};
  std::uint64_t detour_checks_ = 0;  // a detour is checked when it is opened, and after each failure
};

}  // namespace ringside::store

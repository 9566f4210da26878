// The interface to the store: the database that holds the state of keys, shared by all members of a cluster.
// Two engines implement it with the same tables (schema.hpp): an SQLite file for members on one machine, and
// PostgreSQL or a compatible server for several machines. With Citus the database consists of several
// servers, and server 0 is the coordinator. Any function may block, so they are called on dedicated threads
// (key_service/server_threads.hpp).
//
// A slice is one of the fixed ranges of key hashes by which rows are indexed and assigned to database
// servers. A part is the data that one feature keeps for a key, in the feature's own tables. A store's
// generation changes whenever it is copied or restored, so that writes based on older rows are refused.
#pragma once

#include <array>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/time.hpp"
#include "daemon/keys/receipt.hpp"
#include "daemon/ownership/presence.hpp"
#include "daemon/store/part_tables.hpp"

namespace ringside::store {

inline constexpr int connections_per_server = 3;  // per member: reads, writes and maintenance

// One key in a listing.
struct ListedKey {
  std::string key;  // the original key, without the table's percent-encoding
  // --- the key's value; zero or empty if there is none
  keys::Version version{};
  std::int64_t bytes = 0;
  std::string type{};
  WallTime expires{};
  // --- the key's row
  WallTime alarm{}, changed{};
  keys::ValuePtr value{};  // only set by list_values(); null if there is no value or it has expired
};

// Maps each slice to the server that stores it.
struct Layout {
  keys::ServerMap map{};
  // Indexed by ServerId. Empty for server 0 and for unused ids.
  std::array<std::string, keys::most_servers> addresses{};
};

// The result of a server's health check.
struct Status {
  // The server's clock at some moment between `asked` and `answered`.
  std::chrono::sys_time<std::chrono::microseconds> clock{};
  Instant asked{}, answered{};
  // Changes between two calls on the same Store if the server may have lost writes in a failover, a crash or
  // a restore.
  std::string incarnation{};
  // Stays the same object until the layout changes. Null if there is only server 0.
  std::shared_ptr<const Layout> layout{};
  std::string warning{};  // describes a problem that doesn't stop the store; empty: none
  std::string app{};      // id of the app that owns the store; empty: none
};

// Receives the notifications that the store's functions (part_tables.hpp) send, on a connection of its own.
class Subscription {
 public:
  struct Handlers {
    std::function<void(bool)> on_listening;  // notifications are lost while this is false, as it is at first
    std::function<void(std::string_view payload)> on_notification;  // any user of the database can send one
  };

  virtual ~Subscription() = default;

  // Connects, and reconnects after failures, until stop() is called. Returns early behind a connection pool,
  // which can't pass notifications on.
  virtual void run(const Handlers&) = 0;
  virtual void stop() = 0;  // may be called on any thread, even before run()
};

// A connection to one server of the database. It can serve any key, but keys in the server's own slices are
// fastest and don't depend on other servers. Each thread needs its own Store.
class Store : public Sql {
 public:
  virtual ~Store() = default;

  // Reconnects if the connection was lost, as all other functions do too. Usually needs no round trip.
  virtual Answer<void> connect() = 0;
  // Fails if the store is no longer the one that was opened. Call this regularly, because it also refreshes
  // the layout and lets copy() detect that the store is in use.
  virtual Answer<Status> status() = 0;

  // Returns the rows of these keys, in the same order. A key without a row has version 0.
  virtual Answer<std::vector<keys::Row>> read(std::span<const std::string_view> keys) = 0;
  // Like read(), but also returns the ids of each key's stored responses, unless the key has more than
  // limits::response_ids_read. Omits the parts of rows that the caller has cached.
  virtual Answer<std::vector<keys::Loaded>> load(std::span<const keys::WantedRow>) = 0;
  // Returns the ids of the key's stored responses, or nullopt if there are more than `most`. Expired
  // responses may be included.
  virtual Answer<keys::ResponseList> response_ids(std::string_view key, std::size_t most) = 0;
  // Returns the stored responses to these requests, in the same order; null: none, or expired.
  virtual Answer<std::vector<keys::StoredResponsePtr>> answers(std::span<const keys::WantedResponse>,
                                                               WallTime now) = 0;
  // Writes the rows in one transaction. Each row succeeds or fails together with its stored responses. Keys
  // must be unique and ascending. After a Failure it is unknown whether the transaction committed.
  //
  // A locked or rejected row doesn't cause a Failure. Instead, its result names the obstacle, and the other
  // rows are written in several transactions.
  virtual Answer<std::vector<keys::Written>> write(std::span<const keys::Write>, WallTime now) = 0;
  // Lists up to `most` keys that begin with `prefix` and come after `after`, ordered by encoded key. A key is
  // listed if it has a value, an alarm or a part. Expired parts count until they are
  // deleted, so that an erasure by prefix finds them.
  virtual Answer<Page<ListedKey>> list(std::string_view prefix, std::string_view after, int most,
                                       WallTime now) = 0;
  // Like list(), but includes the values. The page ends early once they exceed limits::state_list_bytes.
  virtual Answer<Page<ListedKey>> list_values(std::string_view prefix, std::string_view after, int most,
                                              WallTime now) = 0;
  // Like list(), but for the keys that have a stored response that isn't erased. A key with too many
  // responses to examine in one page is listed too.
  virtual Answer<Page<std::string>> list_keys_with_responses(std::string_view prefix, std::string_view after,
                                                             int most) = 0;
  // Returns up to `most` alarms after `after` that are due before `until`, ordered by time and encoded key.
  virtual Answer<std::vector<keys::Alarm>> alarms(const keys::Alarm& after, WallTime until, int most) = 0;
  // Returns the next page of a scan, with up to `most` alarms. Only the scan's slices are read.
  virtual Answer<keys::AlarmPage> scan_alarms(const keys::AlarmScan&, int most) = 0;
  // Runs periodic maintenance, and returns the delay until the next call. It syncs earlier writes to disk,
  // and deletes:
  // - expired responses, except those that guard against a duplicate which another key may still send
  // - rows and values that have been empty or expired for a day
  // - whatever PartTables::sweep() deletes
  //
  // Locked rows are left for a later call. If the database refuses to delete a row, the result is a Failure
  // with an obstacle. With several servers, only the shards of these slices are cleaned.
  virtual Answer<Millis> maintain(WallTime now, const ring::Slices&) = 0;
  // The next three functions manage the members' leases, on server 0. renew_member() creates a missing row
  // only if `inserts` is set.
  virtual Answer<ownership::Renewal> renew_member(const ownership::Presence&, bool inserts) = 0;
  // Leaves the row alone if it is locked, or if the member has renewed its lease since the row was read.
  virtual Answer<void> remove_member(const ownership::Presence&) = 0;
  virtual Answer<std::vector<ownership::Presence>> members() = 0;
  // Returns the random name that the store was given at its creation.
  [[nodiscard]] virtual const std::string& id() const = 0;
  // Doesn't connect, and the result may outlive this object. Null: the database has no notifications.
  [[nodiscard]] virtual std::unique_ptr<Subscription> subscription() { return nullptr; }
};

// The PostgreSQL password, which can be rotated while connections use it. A new password may be wrong, or may
// reach this process before the server accepts it, so the last one that worked is kept as a fallback.
// Thread-safe.
class Password {
 public:
  void set(std::string text);  // if empty, libpq looks up the password itself
  // Returns the passwords to try, in order: the current one, then the last one that worked if that differs.
  [[nodiscard]] std::vector<std::string> candidates() const;
  // Records that a login with this password has worked.
  void note_success(const std::string& text);
  // Returns true if the caller should log in just to test the current password. That is due as soon as the
  // password changes, and then periodically until it works.
  [[nodiscard]] bool take_login_test(Instant now);
  [[nodiscard]] bool is_refused() const;  // the current password was tested and has not worked

 private:
  mutable std::mutex mutex_;
  std::string current_, last_working_;
  std::optional<Instant> tried_at_;  // when current_ was last tested
};

struct Options {
  const Schema* schema;  // never null; must outlive all stores that are opened with it
  std::string where{};   // file:/path or postgres://...
  std::string app{};     // id of the app that owns the state; another app's store is refused. Empty: no check
  Millis fsync{1000};    // SQLite: time between syncs; a power cut may lose unsynced writes. 0: each commit
  // PostgreSQL: how long a write waits for a locked row. All other writes are delayed meanwhile.
  Millis lock_wait{10};
  // How far opening the store may go in setting up PostgreSQL: nothing, creating the tables, or also
  // distributing them with Citus. With `nothing` the store is opened read-only, and that applies to a file
  // too.
  enum class Prepares : std::uint8_t { nothing, tables, distribution } prepares = Prepares::distribution;
  std::shared_ptr<Password> password = std::make_shared<Password>();  // never null
};

// Opens a Store for a server, on any thread. Open server 0 first, because doing so creates the tables.
using Connector = std::function<Answer<std::unique_ptr<Store>>(keys::ServerId)>;
[[nodiscard]] Connector connector(const Options&);
// Opens a single Store, for server 0.
Answer<std::unique_ptr<Store>> open(const Options&);

// One result of check(), as a sentence. Warnings and errors include the remedy.
struct Finding {
  enum class Level : std::uint8_t { ok, warning, error };
  Level level;
  std::string text;
};
// Examines a store without changing it.
[[nodiscard]] std::vector<Finding> check(const Options&);

// --- backups (decisions/0099)

struct Copied {
  std::uint64_t keys = 0, rows = 0, bytes = 0;  // `rows` and `bytes` are totals over all tables
};
// Copies one snapshot of the store `from` into `to`, leaving out expired data, and gives `to` a new
// generation. `from` is only read. Rows are copied in batches of about a megabyte, so the memory needed is
// that or the size of the largest row. `on_progress` is called after each batch.
//
// Fails without changing anything if:
// - `from` is an unfinished copy, or a Citus cluster that is in use
// - `to` is in use, belongs to another app, or contains keys while `replaces` is false
//
// If the copy fails later or is killed, a `to` that contained keys keeps them. Any other `to` is left marked
// as unfinished, and only another copy() accepts it.
Answer<Copied> copy(const Options& from, const Options& to, bool replaces,
                    const std::function<void(const Copied&)>& on_progress);
// Gives a store a new generation, which is required after restoring it with other tools. Members may keep
// running.
Answer<void> renew(const Options&);

}  // namespace ringside::store

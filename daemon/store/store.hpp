// Stores the state of keys in one table of a database that all ringsides of a cluster can reach. Two engines
// use the same table and the same statement: an SQLite file for the ringsides of one machine, and PostgreSQL
// or a compatible server for several machines. All functions may block, so they are called on dedicated
// threads (key_service/store_threads.hpp).
//
//   ringside_state  key      text     percent-encoded where it is not plain ASCII (%XX)
//                   version  bigint   change count and random bits (keys::Version in keys/row.hpp)
//                   was      bigint   the row's version before the last write
//                   value    bytes    null: deleted
//                   type     text     media type of the value; empty: not specified
//                   expires  bigint   milliseconds since 1970; 0: never
//                   changed  bigint   time of the last write, in milliseconds since 1970
//                   alarm    bigint   when the app gets a request for the key; ms since 1970; 0: never
//   ringside_answers  id, key, answer, expires   one keys::StoredResponse per row; also indexed by key
//   ringside_store  id, format, app   one row: random store name, table version, and the app that owns it
#pragma once

#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/result.hpp"
#include "daemon/base/time.hpp"
#include "daemon/keys/row.hpp"

namespace ringside::store {

inline constexpr int format = 1;  // version of the table; a store with a later version is refused

// A store error. `text` is a sentence that names the cause and the remedy.
struct Failure {
  std::string text;
  bool is_lasting = false;  // retrying will not help, as with a wrong password
  keys::Obstacle obstacle =
      keys::Obstacle::none;  // if not `none`, the store works: a locked or rejected row caused the failure
};
template <class T>
using Answer = Result<T, Failure>;

struct Listed {
  std::string key;  // the original key, without the table's percent-encoding
  keys::Row row;
};

struct KeyedResponse {
  std::string key;  // the original key, without the table's percent-encoding
  keys::StoredResponsePtr answer;
};

// A connection to the database. Each thread needs a Store of its own.
class Store {
 public:
  virtual ~Store() = default;

  // Returns the rows of these keys, in the same order. A key without a row has version 0.
  virtual Answer<std::vector<keys::Row>> read(std::span<const std::string_view> keys) = 0;
  // Like read(), but with the ids of each key's stored responses, if it has at most limits::response_ids_read.
  virtual Answer<std::vector<keys::Loaded>> load(std::span<const std::string_view> keys) = 0;
  // Returns the ids of the key's stored responses, if it has at most `most`. They may include expired ones.
  virtual Answer<keys::ResponseList> response_ids(std::string_view key, std::size_t most) = 0;
  // Returns the stored responses to these requests, in the same order; null: none, or expired.
  virtual Answer<std::vector<keys::StoredResponsePtr>> answers(std::span<const keys::RepeatId>,
                                                               WallTime now) = 0;
  // Writes the rows in one transaction; each succeeds or fails together with its stored responses. Keys must
  // be unique and ascending. After a Failure the commit result is unknown. A locked or rejected row is no
  // Failure: its result names the obstacle, and the other rows are written in several transactions.
  virtual Answer<std::vector<keys::Written>> write(std::span<const keys::Write>, WallTime now) = 0;
  // Returns up to `most` keys after `after` that have a value or an alarm, ordered by their encoded text.
  virtual Answer<std::vector<Listed>> list(std::string_view prefix, std::string_view after, int most,
                                           WallTime now) = 0;
  // Returns up to `most` alarms after `after` that are due before `until`, ordered by time and encoded key.
  virtual Answer<std::vector<keys::Alarm>> alarms(const keys::Alarm& after, WallTime until, int most) = 0;
  // Returns up to `most` unexpired stored responses after `after`, ordered by id.
  virtual Answer<std::vector<KeyedResponse>> list_answers(keys::RepeatId after, int most, WallTime now) = 0;
  // Stores responses without checking their keys' rows. Each replaces any earlier response to its request.
  virtual Answer<void> add_answers(std::span<const KeyedResponse>) = 0;
  // Periodic maintenance: syncs earlier writes to disk, and deletes expired responses and rows that have had
  // no value for a day. Returns the delay until the next call. Locked rows are left for that call. If the
  // database refuses to delete a row, the result is a Failure with an obstacle.
  virtual Answer<Millis> maintain(WallTime now) = 0;
  // Returns the random name that the store was given at its creation.
  [[nodiscard]] virtual const std::string& id() const = 0;
};

struct Options {
  std::string where{};   // file:/path or postgres://...
  std::string app{};     // id of the app that owns the state; another app's store is refused. Empty: no check
  Millis fsync{1000};    // SQLite: time between syncs; a power cut may lose unsynced writes. 0: each commit
  Millis lock_wait{10};  // PostgreSQL: how long a write waits for a locked row, delaying all other writes
};

// Opens a store, and creates its tables if they do not exist.
Answer<std::unique_ptr<Store>> open(const Options&);

}  // namespace ringside::store

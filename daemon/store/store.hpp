// Where the state of keys is kept: one table of a database that all ringsides of a cluster reach. Two engines
// have the same table and the same statement: a file of SQLite for the ringsides of one machine, and
// PostgreSQL, or what speaks its protocol, for several. All functions may block, so they are called on threads
// of their own (worker/state/).
//
//   ringside_state  key      text     percent-encoded where it is not plain ASCII (%XX)
//                   version  bigint   state/row.hpp
//                   was      bigint   the version that it replaced
//                   value    bytes    null: deleted
//                   type     text     media type; empty: not said
//                   expires  bigint   milliseconds since 1970; 0: never
//                   changed  bigint   the same
//                   alarm    bigint   the same: when the app gets a request for the key
//   ringside_answers  id, key, answer, expires   what repeated requests get (state::KeptAnswer); indexed by key for erasure
//   ringside_store  id, format, app   one row: a random name of the store, the version of the table, and whose it is
#pragma once

#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/result.hpp"
#include "daemon/base/time.hpp"
#include "daemon/state/alarms.hpp"
#include "daemon/state/row.hpp"
#include "daemon/state/table.hpp"

namespace ringside::store {

inline constexpr int format = 1;  // of the table; a later one is refused

// Why it does not work, in a sentence that names the remedy.
struct Failure {
  std::string text;
  bool is_lasting = false;  // it will not end by itself: a wrong password, a later format
  state::Obstacle obstacle =
      state::Obstacle::none;  // otherwise the store works, and only a row was in the way
};
template <class T>
using Answer = Result<T, Failure>;

struct Listed {
  std::string key;  // decoded
  state::Row row;
};

struct KeptFor {
  std::string key;  // decoded
  state::KeptAnswerPtr answer;
};

// One connection, for one thread.
class Store {
 public:
  virtual ~Store() = default;

  // The rows of these keys, in their order. A key without a row has version 0.
  virtual Answer<std::vector<state::Row>> read(std::span<const std::string_view> keys) = 0;
  // The answers that these requests have had, in their order; null: none, or it has expired.
  virtual Answer<std::vector<state::KeptAnswerPtr>> answers(std::span<const state::RepeatId>,
                                                            WallTime now) = 0;
  // In one transaction, each row with its answers for itself. The keys are in ascending order, and none is there twice. After a
  // failure nobody knows whether anything was stored. A row that is locked or rejected is no failure: its result names the
  // obstacle, and the other rows are written without it, in several transactions.
  virtual Answer<std::vector<state::Written>> write(std::span<const state::Write>, WallTime now) = 0;
  // Up to `most` keys with a value or an alarm, in ascending order of their encoded text, behind `after`.
  virtual Answer<std::vector<Listed>> list(std::string_view prefix, std::string_view after, int most,
                                           WallTime now) = 0;
  // Up to `most` alarms that are due before `until`, in the order of time and encoded key, behind `after`.
  virtual Answer<std::vector<state::Alarm>> alarms(const state::Alarm& after, WallTime until, int most) = 0;
  // Up to `most` answers that have not expired, in ascending order of their ids, behind `after`.
  virtual Answer<std::vector<KeptFor>> list_answers(state::RepeatId after, int most, WallTime now) = 0;
  // Adds answers, whatever the rows of their keys are. Each replaces an earlier one to the same request.
  virtual Answer<void> add_answers(std::span<const KeptFor>) = 0;
  // What has to be done now and then: makes what was written safe from a power cut, and forgets expired answers and rows
  // that have had no value for a day. Returns when to call it again. Locked rows stay for the next time. A row that the
  // database does not let go is a Failure with an obstacle.
  virtual Answer<Millis> maintain(WallTime now) = 0;
  // The random name that the store got when it was made.
  [[nodiscard]] virtual const std::string& id() const = 0;
};

struct Options {
  std::string where{};   // file:/path or postgres://...
  std::string app{};     // whose state it is; a store of another app is refused. Empty: not checked
  Millis fsync{1000};    // files: how much a power cut may cost; 0: nothing. PostgreSQL has its own settings
  Millis lock_wait{10};  // PostgreSQL: how long a write waits for a locked row; all other writes wait as long
};

// Creates the table if it does not exist.
Answer<std::unique_ptr<Store>> open(const Options&);

}  // namespace ringside::store

// What a request and the table of keys (table.hpp) tell each other. An access begins when the request asks for
// its key's turn, and ends with the commit result of its response.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>

#include "daemon/base/ids.hpp"
#include "daemon/base/time.hpp"
#include "daemon/keys/row.hpp"

namespace ringside::keys {

using AccessId = Id<struct AccessTag>;  // identifies one request for a key; never reused

struct Access {
  AccessId id{};
  bool takes_turn = true;   // false: runs concurrently with others (long polls, calls of /v1/state)
  bool reads_only = false;  // GET and HEAD: served from memory while the store is unavailable
  // Since when this node has owned the key (ring/tenure.hpp). 0: it is not the owner, or is not sure; the
  // value is then read again for this access.
  std::int64_t tenure = 0;
  // `ticket` identifies this access in calls that the app makes while it runs; 0: no ticket. `callers` lists
  // the tickets of the accesses that called this one, 16 hex digits each; only begin() reads it. A call from
  // a request that holds the key does not wait for that request.
  std::uint64_t ticket = 0;
  std::string_view callers{};
  RepeatId repeat{};       // identifies repeats of the request; only used with a store
  std::uint64_t turn = 0;  // set by begin(): the ticket of the access whose turn it has or shares; 0: none
};

// The state that a request sees.
struct Seen {
  Version version;
  ValuePtr value;
  WallTime alarm{};              // Row::alarm
  bool unchecked = false;        // served from memory without the required read: the store is unavailable
  StoredResponsePtr response{};  // the stored response of an earlier run; the request must not run again
  bool has_expired = false;      // `value` is null, but a running request can still give it a new lifetime
};

// A request's change to its key. `over` is checked only if the change sets the value. A change of only the
// lifetime is stale if the value has changed, except by the request's own calls. A change of only the alarm
// or the stored response overwrites no app data, so only a change by another member makes it stale.
struct Change {
  std::optional<ValuePtr> value{};  // null: deletes the value and the alarm; nullopt: unchanged
  // The value expires after this time without a change. 0: never; nullopt: unchanged (never for a new value).
  std::optional<Millis> lifetime{};
  std::optional<Version> over{};    // the change applies only if this is still the version
  std::optional<WallTime> alarm{};  // the epoch: removes the alarm; nullopt: unchanged
  StoredResponsePtr response{};     // the response to store for repeats; null: repeats run again
  // Removes this alarm, unless it has been set to another time meanwhile.
  std::optional<WallTime> ends_alarm{};
  std::string_view callers{};  // Access::callers of the changing call; only commit() reads it
  // With a null `value`: also erases the key's stored responses and those of running requests
  // (decisions/0080).
  bool erases = false;
};

enum class Begun : std::uint8_t {
  runs,               // the request can run now
  waits,              // an event follows: Runs or Refused
  queue_full,         // too many requests wait for their turn; the access has ended
  store_unavailable,  // the store is unavailable; the access has ended, and the app has not run
};

enum class Committed : std::uint8_t {
  stored,               // the response may be sent; the access has ended
  waits,                // an event follows: Settled
  changed,              // the key has changed concurrently, so nothing was applied; the access has ended
  changed_by_own_call,  // like `changed`, but only calls of this access have changed the key
};

// The commit result of a response that waited for the store.
enum class CommitResult : std::uint8_t {
  stored,
  refused,  // another member has changed the key: nothing was stored
  unsure,   // like `refused`, but an earlier reply of the store was lost: the change may have been stored
  late,     // the store has failed for StoreStatus::timeout. The change is still retried and may be stored
  dropped,  // the key's row stayed locked, or the store has rejected it: nothing was stored
};

struct Runs {
  AccessId id;
  Seen seen;
};
struct Refused {  // the store is unavailable
  AccessId id;
};
struct Settled {  // the access has ended
  AccessId id;
  CommitResult result;
  Version version{};    // the version that the access created or saw
  std::string cause{};  // Written::cause for `dropped` and `late`; empty: the whole store has failed
};
using Event = std::variant<Runs, Refused, Settled>;

[[nodiscard]] inline AccessId id_of(const Event& event) {
  return std::visit([](const auto& each) { return each.id; }, event);
}

}  // namespace ringside::keys

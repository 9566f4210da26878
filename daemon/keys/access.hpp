// The types that a request exchanges with the table of keys (table.hpp). An *access* is one request's use of
// a key. It begins when the request asks for the key's turn, and ends when the result of its commit is known.
//
// A *turn* is the right to have the app handle a request for the key, normally held by one request at a time.
// A *part* is the data that one feature keeps in a key's row. A *delivery* is a stored request that ringside
// retries until it succeeds, and its *receipt* is the record that stops it from running twice. A *pin* keeps
// a key on one member, regardless of who owns it in the hash ring. A member *releases* a key that has moved
// by telling the new owner that it has stopped using it.
//
// An *own call* is a call to ringside's own API that the app makes while it handles the request.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <variant>

#include "daemon/base/hex.hpp"
#include "daemon/base/ids.hpp"
#include "daemon/base/time.hpp"
#include "daemon/keys/calls.hpp"
#include "daemon/keys/operations.hpp"
#include "daemon/keys/receipt.hpp"

namespace ringside::keys {

using AccessId = Id<struct AccessTag>;  // identifies one request for a key; never reused

struct Key;
class Table;

// Something that an access waits for besides its turn. Other requests may overtake the access meanwhile. All
// functions are called while the key's shard is locked.
class Condition {
 public:
  virtual ~Condition() = default;
  // Asked when the access is otherwise ready to run, and again after each change until it returns true.
  [[nodiscard]] virtual bool is_met(const Key&) = 0;
  // Called when the access waits and the key's row is in memory. Starts whatever will meet the condition.
  virtual void prepare(Table&, Key&, Now) = 0;
  // Called when the store's row replaces a different one in memory, so what is_met() has seen may be outdated.
  virtual void start_over() = 0;
};

// Each kind of traffic has its own places in a key's turn queue, so that a flood of one kind can't get the others
// refused.
enum class Traffic : std::uint8_t {
  request,   // a client's request or an API call
  delivery,  // a stored request
  event,     // an event of a connection that ringside holds open for the app
};

struct Access {
  AccessId id{};
  bool takes_turn = true;  // needs the key's turn; false: runs concurrently (long polls, /v1/state)
  // The turn may be shared with other accesses that set this flag. If this access does change the key, and
  // another one has changed it first, this change is refused.
  bool may_share = false;
  bool reads_only = false;  // GET and HEAD: served from memory while the store is unavailable
  // The time since which this node has owned the key without interruption. 0: this node is not the owner, or
  // is not sure, so the row is read from the store again for this access.
  std::int64_t ownership = 0;
  // `transaction_id` identifies this access in the calls that the app makes while handling it (0: no id).
  // `callers` lists the transaction ids of the accesses that led to this call, 16 hex digits each, and is
  // only read by begin(). If one of the callers holds the key's turn, the call doesn't wait for that caller.
  std::uint64_t transaction_id = 0;
  std::string_view callers{};
  RepeatId repeat{};  // derived from the Idempotency-Key, to find a stored response; needs a store
  // Set by begin() to the transaction id of the access that holds the turn, which is this access or one of
  // its callers (0: none).
  std::uint64_t turn = 0;
  bool is_delivery = false;  // `repeat` is a delivery id, and its stored response is the receipt
  // No other request may hold the turn at the same time, regardless of Settings::concurrency.
  bool is_exclusive = false;
  // A handoff request: the key has moved to another member, but this node hasn't released it yet. The access
  // may only run alongside a turn that is still running here, or as a call made by that turn. Otherwise it
  // waits, and ends when the key is released.
  bool is_handoff = false;
  bool awaits_release = false;  // with `is_handoff`: always wait for the release, even during a turn
  // The request was routed here because the key is pinned to this node. If another thread has removed the pin
  // in the meantime, the access is treated as a handoff request.
  bool needs_pin = false;
  // A former owner hasn't reported which keys it still uses, so it could be in a turn of any key. To fence
  // off its writes, the row's version is incremented first.
  bool needs_fence = false;
  std::shared_ptr<Condition> condition{};  // null: none
  // If set, the access neither reads nor changes the key. It only marks the key with this id for as long as it
  // runs, which the conditions of other accesses can see.
  RepeatId marker{};
  // When the request reached the cluster. The turn queue is sorted by this time, so a request keeps its
  // position even if it first waited at another member.
  Instant arrived{};
  Traffic traffic = Traffic::request;
};

// Whether `transaction_id` is listed in `callers`, which has the format of Access::callers.
[[nodiscard]] inline bool is_caller(std::uint64_t transaction_id, std::string_view callers) {
  return transaction_id != 0 && !callers.empty() && callers.find(hex(transaction_id, 16)) != callers.npos;
}

// The state that a request sees.
struct StateSnapshot {
  Version version;  // the row's version when the value was last set or deleted
  ValuePtr value;
  WallTime alarm{};              // when the key's alarm is due (Row::alarm); WallTime{}: no alarm
  bool unchecked = false;        // served from a possibly stale cache, because the store is unavailable
  StoredResponsePtr response{};  // the stored response of an earlier run; the request must not run again
  bool has_expired = false;      // `value` is null because it expired; a running request may renew the value
  bool joins_turn = false;       // the request joins a shared turn that another request already holds
  bool has_row = false;          // the key has been changed at least once, in any way
  Parts parts{};                 // the data that features keep for the key
  ValuePtr calls{};              // the encoded list of recent API calls, used to deduplicate retries
  ResponseUse responses{};       // set only for a request with an Idempotency-Key
  ValuePtr alarm_trace{};        // the trace span that set the alarm, and the alarm's delivery attempts
};

// A request's change to its key. The change is refused if it is stale, which depends on what it contains:
// - A value, with `is_conditional`: stale if the value changed while the request ran, or if another member
//   changed the key. However, deleting the value after the request itself erased the key is never stale.
// - A lifetime without a value: stale if an unrelated request changed the value while this request ran.
// - Only operations, the alarm or the stored response: stale if another member changed the key while this
//   request ran.
// - Operations or preconditions: stale if their feature says that one of them no longer holds
//   (PartType::apply()).
// - A `call`: stale if another attempt of the same API call has been recorded, or may have been.
//
// In addition, every change is stale if this node released the key while the request ran, or if the request
// is a read in a shared turn and an unrelated request has changed the value.
struct Change {
  std::optional<ValuePtr> value{};  // new value; null: deletes the value and the alarm; nullopt: unchanged
  // Time until the value expires; 0: never. nullopt: the expiry is unchanged, or removed if `value` is set.
  std::optional<Millis> lifetime{};
  bool is_conditional = false;      // `value` depends on the value that the request has seen
  std::optional<WallTime> alarm{};  // new alarm time; WallTime{} removes the alarm; nullopt: unchanged
  StoredResponsePtr response{};     // the response to store for retries; null: a retry runs again
  // The id of a delivery that the key has made to itself, and that this request completes. It needs no
  // receipt, because the feature that stores it removes it in the same commit.
  RepeatId delivered{};
  std::string_view callers{};  // Access::callers of the request that makes the change; read by commit()
  // If true and `value` is null, the key's parts and stored responses are erased too, including the responses
  // that running requests have yet to store (decisions/0080).
  bool erases = false;
  // The trace span that sets the alarm. commit() stores it as Row::alarm_trace if `alarm` sets a time.
  std::string_view span{};
  Operations operations{};
  // What the request has read of the key's parts, and so what must still be true. Unlike operations, these
  // never cause a write.
  Operations preconditions{};
  Parts* parts_after = nullptr;  // if set, commit() puts the result of `operations` there
  // The call to record in Row::calls. It is recorded as voided unless the change includes a value, an alarm or
  // operations.
  OwnCallId call{};

  [[nodiscard]] bool has_only_operations() const {
    return !operations.empty() && !value && !lifetime && !alarm && !response && !delivered && !call;
  }
};

// The immediate result of beginning an access.
enum class Begun : std::uint8_t {
  runs,               // the request can run now
  waits,              // an event follows: Runs, Refused or Moved
  queue_full,         // too many requests wait for their turn; the access has ended
  store_unavailable,  // the store is unavailable; the access has ended, and the app has not run
  moved,              // a handoff request whose key has been released; the access has ended
};

// The immediate result of committing a change.
enum class Committed : std::uint8_t {
  stored,               // the response may be sent; the access has ended
  waits,                // an event follows: Settled
  changed,              // the key has changed concurrently, so nothing was applied; the access has ended
  changed_by_own_call,  // like `changed`, but only calls that the app made for this request changed the key
  // The access is a call made by a request in a shared turn, and the value has changed since that request
  // read it. Nothing was applied, and the access has ended. The calling request will get `changed`.
  caller_is_stale,
};

// The commit result of a response that waited for the store.
enum class CommitResult : std::uint8_t {
  stored,
  refused,  // another member has changed the key: nothing was stored
  unsure,   // like `refused`, but an earlier reply of the store was lost: the change may have been stored
  // The store has been failing for StoreStatus::timeout. The write is still being retried, and may yet
  // succeed.
  late,
  dropped,  // the key's row stayed locked, or the store has rejected it: nothing was stored
};

// The event that tells a waiting access that it can run now.
struct Runs {
  AccessId id;
  StateSnapshot snapshot;
};
struct Refused {  // the waiting access has ended, because the store is unavailable
  AccessId id;
};
struct Moved {  // the waiting access has ended, because its key was released to another member
  AccessId id;
};
struct Settled {  // reports the result of a commit that waited for the store; the access has ended
  AccessId id;
  CommitResult result;
  Version version{};    // the Row::version that the access created or saw
  std::string cause{};  // with `dropped` or `late`: why the row failed; empty: the whole store failed
};
using Event = std::variant<Runs, Refused, Moved, Settled>;

[[nodiscard]] inline AccessId id_of(const Event& event) {
  return std::visit([](const auto& each) { return each.id; }, event);
}

}  // namespace ringside::keys

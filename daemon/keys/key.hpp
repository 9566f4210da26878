// The in-memory record of one key: its turn queue, its cached row and its timers. Pure: no clock, threads or
// store (decisions/0069, 0083). Records belong to a Table (table.hpp), which is their only caller.
//
// A request for a key takes a turn: normally the app runs one request per key at a time, or several reads.
// Turns are given in arrival order, so neither kind starves the other. The request gets the key's value and
// version, and may respond with a new value. The next request sees that value immediately, before it is
// stored. A response leaves the node only after every change that its request saw is stored. A burst of
// changes to one key therefore needs only one row write.
//
// The store is authoritative: each write names the version that it replaces. If another member has changed
// the key in the meantime, the write is refused, and so are all responses that depend on it.
//
// A value in memory is valid only if this node has owned the key continuously since the value was read.
// Otherwise it is read again before the request runs.
//
// A request with a RepeatId (an id that its retries share) runs only once: its response is stored together
// with its change, and a retry gets the stored response. Before such a request runs, the key looks for a
// stored response, unless it knows that the id is new. It looks again if another member has changed the key
// since. If two members run the same request, the store accepts only one of the changes, and the other member
// finds the stored response.
//
// An *access* is one request's use of a key. A *part* is the data that one feature keeps in a key's row. An
// *adapter* implements another system's API on top of ringside.
#pragma once

#include <boost/intrusive/list_hook.hpp>
#include <deque>
#include <memory>
#include <vector>

#include "daemon/base/rng.hpp"
#include "daemon/keys/commit_queue.hpp"
#include "daemon/keys/part_type.hpp"
#include "daemon/keys/response_ids.hpp"
#include "daemon/keys/timers.hpp"

namespace ringside::keys {

// The operations that one table has queued for one store server.
struct ServerQueue {
  CommitQueue commits;
  std::vector<Key*> to_read{}, to_look_up{};  // keys that need their row, or stored responses
  std::vector<std::string> to_verify{};       // keys whose cached rows are to be compared with the store
  std::vector<Key*> reading{};                // the batch in flight is either this or `looking_up`
  std::vector<Lookup> looking_up{};           // the lookups of stored responses that are in flight
};

// State shared by the keys of one table. Keys queue their store operations and events here for the table.
struct KeyContext {
  Settings settings;
  StoreStatus& store;
  Rng rng;
  std::deque<ServerQueue> queues{};  // by ServerId; a deque, because it may grow while a queue is in use
  std::vector<Event> events{};
  std::vector<Loss> losses{};  // confirmed changes that the store turned out to have lost
  std::vector<PartType*> part_types{};

  [[nodiscard]] ServerQueue& queue(ServerId);
};

// In-memory data that a feature or an adapter keeps with a key's record, such as a timer. Unlike a part, it is
// mutable and is never stored. It keeps the record in memory, even if the row is evicted.
class Attachment {
 public:
  virtual ~Attachment() = default;
  // Whether the app may change the key even between turns. Call Table::release_if_unused() when this becomes
  // false.
  [[nodiscard]] virtual bool uses_key() const { return false; }
  // Called when the key has moved to another member. If uses_key(), the attachment must stop using the key, by
  // setting a timer in the given lane (class of timers) for the time `at`.
  virtual void hand_over(Instant /*at*/, Lane) {}
  // How many changes the attachment will make to the key soon, without waiting for the store.
  [[nodiscard]] virtual std::size_t expected_changes() const { return 0; }

 private:
  friend struct Key;
  friend class Table;

  TypeTag type_ = nullptr;
  std::unique_ptr<Attachment> next_;  // the key's next attachment
};

// Whether the key's former owner still uses the key after a ring change.
enum class Handover : std::uint8_t {
  done,
  awaited,  // the former owner still uses the key, so requests wait
  fencing,  // a write of the former owner may still arrive, so the row's version is being raised
};

// Asks the store for the ids of all stored responses of a key (ResponseIds::start_listing()).
struct Listing {
  std::string key;
  Version since;     // the row's version when this node began to track the ids
  std::size_t most;  // the listing fails if the key has more responses than this
};

// Millions of records may be cached, so the order of the fields avoids padding.
struct Key {
  const std::string name;
  const std::uint32_t hash;  // hash of the name on the ring
  std::uint32_t bytes = 0;   // the key's share of Table::Counts::bytes; 0: neither cached nor in use

  // --- the cached row
  Row row{};                   // the newest row; the store may not have it yet
  Version stored{};            // the version of the row in the store, as far as this node knows
  std::int64_t ownership = 0;  // the Access::ownership for which the cached row is valid; 0: none
  std::unique_ptr<ResponseIds> responses{};  // null: the key has no stored responses
  // Before this time, the store can't have deleted the row as an expired tombstone. Finding an older version
  // there therefore means that data was lost (Loss).
  std::chrono::sys_time<std::chrono::duration<std::int32_t, std::ratio<60>>> kept_until{};
  bool known = false;       // the row has been read from the store
  bool was_served = false;  // this node's app has served the key; only recorded for drain.app_path
  // The last read request changed the value. Further reads therefore don't share a turn, because most of them
  // would conflict and have to run twice.
  bool last_read_changed_value = false;

  // --- fields that keep the record alive after its row is evicted
  Handover handover = Handover::done;
  std::unique_ptr<Attachment> attachments{};  // a linked list, with at most one of each type

  std::unique_ptr<KeyActivity> activity{};                            // null: not in use
  boost::intrusive::list_member_hook<> use_hook{}, residence_hook{};  // hooks for the table's lists

  // Whether the row has changes that the store hasn't confirmed.
  [[nodiscard]] bool has_unstored() const { return row.version != stored; }
  // Whether the record must stay in memory even if its row is evicted.
  [[nodiscard]] bool is_resident() const { return handover != Handover::done || attachments; }
  [[nodiscard]] const Parts& stored_parts() const {
    return has_unstored() ? activity->writes.stored_parts : row.parts;
  }
  // Returns null if the key has no attachment of this type.
  template <class T>
  [[nodiscard]] T* attached() const {
    Attachment* each = attachments.get();
    while (each != nullptr && each->type_ != type_tag<T>) each = each->next_.get();
    return static_cast<T*>(each);
  }
  // Whether a new owner has to wait, because a request may still change the key here or a change isn't stored
  // yet.
  [[nodiscard]] bool is_in_use() const;

  // Marks the cached row and reads in flight as stale, because another member may change the key.
  void invalidate_cache();

  // All functions below require `activity` to be set. Those that Table also has are described in table.hpp.

  // --- requests
  [[nodiscard]] Begun begin(Access, Now, StateSnapshot&, KeyContext&);
  [[nodiscard]] Committed commit(AccessId, const Change*, Now, KeyContext&);
  void end(AccessId, Now, KeyContext&);
  void add_successor(AccessId, AccessId successor);
  void give_turns(Now, KeyContext&);  // starts the waiting requests that can run now
  // Call when the former owner has released the key. `needs_fence`: one of its writes may still arrive.
  void take_over(bool needs_fence, Now, KeyContext&);

  // --- reads. Call give_turns() after the last looked_up() or lookup_failed() of a batch.
  [[nodiscard]] WantedRow start_read();
  void read(const Loaded&, Now, KeyContext&);  // reports the row that the store has returned
  void read_failed(Now, KeyContext&);
  void reads_are_late(Now, KeyContext&);  // refuses the requests that wait for an overdue read
  void want_read(KeyContext&);            // reads the row although no request waits for it
  void start_lookups(std::vector<Lookup>& into);
  // Reports a lookup's result; null: nothing was found.
  void looked_up(const Lookup&, const StoredResponsePtr&);
  void lookup_failed(const Lookup&, KeyContext&);

  // --- writes
  [[nodiscard]] std::size_t write_bytes() const;  // the approximate size of the next write
  // How many changes are likely to follow while a write is in flight, and could share the one after it.
  [[nodiscard]] std::size_t expected_changes() const;
  [[nodiscard]] Write start_write();
  void written(const Written&, Now, KeyContext&);  // reports the result of start_write()
  void write_failed(KeyContext&);
  // Ends all responses that wait for the store with this result.
  void fail_waiting_responses(CommitResult, const std::string& cause, KeyContext&);

 private:
  // Whether the cached row may be used without reading the store.
  [[nodiscard]] bool is_valid_for(const Access&, const Settings&) const;
  // Whether the access waits for its Access::condition.
  [[nodiscard]] bool is_held_back(TurnQueue::Waiting&) const;
  [[nodiscard]] bool would_share_turn(const Access& access) const {
    return access.may_share && !last_read_changed_value;
  }
  [[nodiscard]] bool may_have_response(const Access& access, WallTime now) const {
    return (responses && responses->may_have(access.repeat, now)) ||
           (access.is_delivery && is_late(access.repeat, now));
  }
  void start_request(TurnQueue::Waiting&, Now, StateSnapshot&);
  // Returns false and changes nothing if the change is a duplicate call, or has a stale operation.
  [[nodiscard]] bool apply_change(const Change&, const TurnQueue::Running&, Now, KeyContext&);
  void change_row(Draft&&, Now, KeyContext&);
  // These three queue a store operation for the key, unless it is queued already.
  void want_read(TurnQueue::Waiting&, KeyContext&);
  void want_lookup(TurnQueue::Waiting&, KeyContext&);
  void want_write(KeyContext&);
  void fence(Now, KeyContext&);  // increments the row's version, so that a late write fails
  [[nodiscard]] ServerQueue& reads_queue(KeyContext&);
  void confirm_stored(Version, WallTime now, KeyContext&);  // records that the store has this version
  void drop_changes(const Row& found, CommitResult, const std::string& cause, WallTime now, KeyContext&);
  // Replaces the cached row with the store's row.
  void take(const Row&, std::int64_t valid_for_ownership, WallTime now, KeyContext&);
  void check_for_loss(Version found, WallTime now, KeyContext&) const;
  void set_stored_version(Version, WallTime now);
  void adopt_response_list(const ResponseList&, WallTime now);
};

}  // namespace ringside::keys

// The requests and store operations that are in progress for one key. They are split into five classes, each of
// which maintains one invariant. Key (key.hpp) owns the row and passes results between them. Pure: no
// clock, I/O or threads.
//
// An *access* is one request's use of a key. A *turn* is the right to have the app handle a request for the
// key, normally held by one request at a time. Several reads may share a turn. A *part* is the data that one
// feature keeps in a key's row. A *delivery* is a stored request that ringside retries until it succeeds, and
// its *receipt* is the record that stops it from running twice.
//
// A *condition* is something that an access waits for besides its turn. A *lookup* asks the store for the
// response that an earlier attempt of a request has left. A *foreign* change is one made by another member.
#pragma once

#include <algorithm>
#include <utility>

#include "daemon/keys/output_gate.hpp"

namespace ringside::keys {

// Limits that apply to all keys of a table.
struct Settings {
  bool stored = true;             // false: there is no store, so keys have no persistent state
  int concurrency = 1;            // maximum concurrent unshared turns per key; 0: no limit
  std::size_t queue = 64;         // maximum number of waiting Traffic::request per key
  std::size_t sharing = 64;       // maximum number of requests that share a turn
  std::size_t memory = 64 << 20;  // bytes per table above which unused rows are evicted
  // The maximum total size of one key's stored responses (state.idempotency_max_per_key). 0 means no limit,
  // so requests never have to wait for the store to list those responses.
  std::int64_t response_bytes = 0;

  // How many accesses of this kind may wait for one key. Each sender of deliveries and events has only a few in
  // flight for a key, and retries a refused one, so their limit is merely a backstop for very large clusters.
  [[nodiscard]] std::size_t queue_for(Traffic traffic) const {
    return traffic == Traffic::request ? queue : std::max<std::size_t>(queue, 1024);
  }
};

// The lookup of one waiting request's stored response.
struct Lookup {
  Key* key;
  AccessId id;
  RepeatId repeat;  // the id that all attempts of the request share
  bool is_delivery;
  std::uint64_t foreign_changes;  // calls of ResponseCache::record_foreign_change() before the lookup began
};

// The accesses to one key. Invariant: turns are given in arrival order, either to a group of reads or to
// other requests, but never to both at once.
struct TurnQueue {
  // Who has changed the value since a request began to run: its own calls, this node, or another member.
  enum class Changed : std::uint8_t { no, by_own_call, here, elsewhere };

  // A request that the app may be handling now.
  struct Running {
    AccessId id;
    Version saw;                         // the row version that the request saw when it began to run
    std::uint64_t transaction_id, turn;  // the ids of this request and of the turn's holder
    bool takes_turn, reads_only;
    RepeatId repeat;
    Now began;               // when the request began to run
    bool may_share, shares;  // Access::may_share, and whether the turn is in fact shared
    bool replays;            // the request gets a stored response
    bool is_delivery, is_exclusive;
    // If set, the request only signals that something is under way for the key. A waiting request's condition
    // can look for this id, and keep that request waiting until this one has ended.
    RepeatId marker{};
    bool is_stale = false;   // the request saw a change that was later refused, or an erased response
    bool is_erased = false;  // the key was erased during the request; the response may hold erased data
    Parts erased_parts{};    // if has_erased(): the parts that the erasure removed
    Changed changed = Changed::no;
    bool was_read_by_api = false;  // the app has read the value by GET /v1/state while serving this request
    bool is_released = false;      // the key has been released, which only a long poll can outlast
    Version saw_later{};  // a version after `saw` of which the request has read a part (Table::note_seen())

    // The latest version that the response may reveal, and so has to wait for.
    [[nodiscard]] Version depends_on() const { return std::max(saw, saw_later); }
    // Whether this request is listed in a call's chain of callers (Access::callers).
    [[nodiscard]] bool is_one_of_callers(std::string_view callers) const {
      return is_caller(transaction_id, callers);
    }
    // Whether the request has erased the key itself, through one of its calls.
    [[nodiscard]] bool has_erased() const { return is_erased && changed == Changed::by_own_call; }
    // Whether the request is in a shared turn, and an unrelated request has changed the value that it saw.
    [[nodiscard]] bool is_outdated() const { return shares && changed > Changed::by_own_call; }
    // Whether the request's change must be refused, because the key has changed meanwhile.
    [[nodiscard]] bool conflicts_with(const Change&, Version latest) const;
  };
  struct TurnCount {                    // counts the requests that have the key's turn
    std::size_t alone = 0, shared = 0;  // the requests with an unshared turn, and those in a shared turn
    bool has_exclusive = false;

    void add(bool shares, bool is_exclusive) {
      ++(shares ? shared : alone);
      has_exclusive = has_exclusive || is_exclusive;
    }
    // Whether one more request of this kind may get the turn.
    [[nodiscard]] bool has_room_for(bool shares, bool is_exclusive, const Settings&) const;
  };
  // A request that waits for its turn, the row, a lookup or its condition.
  struct Waiting : Access {
    std::uint64_t read = 0;           // number of the row read that the request awaits (CacheReads); 0: none
    std::uint64_t lookup = 0;         // number of the request's response lookup; 0: none yet, or invalidated
    StoredResponsePtr response{};     // the stored response to replay; null: none has been found
    bool has_sharing_caller = false;  // the request is a call within a shared turn
    bool wants_lookup = false;        // the next batch of lookups includes this request
    bool is_looked_up = false;        // the lookup has finished
    bool was_late = false;            // is_late() was already true for the delivery before its lookup began
    bool unchecked = false;           // the store cannot be read, so the request gets the cached row
    // Access::condition was checked and is not met. The request keeps its position in the queue meanwhile, but
    // others may overtake it.
    bool is_held_back = false;
    bool has_met_condition = false;  // final, unless the row turns out to be outdated

    [[nodiscard]] bool awaits_condition() const { return condition && !has_met_condition; }
  };

  std::vector<Running> running;
  std::vector<Waiting> waiting;  // sorted by Access::arrived
  // The key is making a delivery to itself (Change::delivered), and the result hasn't been recorded yet.
  bool has_own_delivery = false;

  [[nodiscard]] bool is_busy() const { return !running.empty() || !waiting.empty() || has_own_delivery; }
  [[nodiscard]] const Running* find_caller(std::string_view callers) const;  // null: none of them is running
  [[nodiscard]] TurnCount count_turns() const;
  [[nodiscard]] bool is_running(RepeatId) const;  // whether an attempt with this id is running
  // Marks the callers of a change that saw an outdated value. If there are any, returns true, and the change
  // must be refused.
  [[nodiscard]] bool mark_stale_callers(const Change&);
  Running remove_running(std::vector<Running>::iterator);  // removes and returns the running request
  // Records a change of the value in all running requests.
  void record_value_change(Changed, std::string_view callers = {});
  void record_erasure(std::string_view callers, const Parts& removed);
  void remove(AccessId);
};

// Tracks the store reads that fill the cached row, which are numbered from 1. Invariant: a read only serves
// requests that arrived before it began.
class CacheReads {
 public:
  [[nodiscard]] bool is_wanted() const { return is_wanted_; }
  [[nodiscard]] bool is_busy() const { return is_wanted_ || is_reading_; }
  [[nodiscard]] bool has_begun(std::uint64_t read) const { return read <= last_begun_read_; }
  [[nodiscard]] bool is_done(std::uint64_t read) const { return read <= last_done_read_; }
  // The Access::ownership for which the result of the latest read is valid.
  [[nodiscard]] std::int64_t ownership() const { return current_read_ownership_; }
  // Whether a read returned an outdated row, because it ran before a write that has completed in the
  // meantime.
  [[nodiscard]] bool is_outdated(Version found, Version stored) const {
    return written_since_ && found.count() < stored.count();
  }

  // Requests a read.
  void want() { is_wanted_ = true; }
  [[nodiscard]] std::uint64_t join_next_read(std::int64_t ownership);  // returns the number of the next read
  void start();         // call when the requested read is sent to the store
  void finish_read();   // lets the requests that wait for this read or an earlier one run
  void discard_read();  // ends a read whose result is useless; its requests wait for the next one
  // Ends a read whose row conflicts with the unstored change. Its requests wait until take_set_aside().
  void set_aside(const Row&);
  [[nodiscard]] std::optional<Row> take_set_aside();  // nullopt: there is none, or a newer read is in flight
  // Call when a write of the row has completed.
  void record_write() { written_since_ = true; }
  // The results of the current read, or of the next one too, must not be trusted as a cached row.
  void invalidate_current() { current_read_ownership_ = 0; }
  void invalidate_all() { next_read_ownership_ = current_read_ownership_ = 0; }
  void clear();

 private:
  // The numbers of the latest reads to begin and to finish.
  std::uint64_t last_begun_read_ = 0, last_done_read_ = 0;
  bool is_wanted_ = false, is_reading_ = false;
  bool written_since_ = false;  // a write has completed since the read began
  std::optional<Row> set_aside_row_;
  std::int64_t next_read_ownership_ = 0, current_read_ownership_ = 0;
};

// Tracks the writes of the row. Invariant: only one write is in flight at a time. A write that got no reply
// may still have been stored.
class RowWrites {
 public:
  [[nodiscard]] bool is_busy() const { return state_ != State::idle; }
  [[nodiscard]] bool has_tried(Version) const;  // whether a write of this version may be stored
  [[nodiscard]] Version last_tried() const {
    return tried_versions_.empty() ? Version() : tried_versions_.back();
  }
  // Whether a write got no reply, so that the store may or may not have it.
  [[nodiscard]] bool in_doubt() const { return in_doubt_; }
  [[nodiscard]] Instant locked_since() const { return locked_since_; }
  [[nodiscard]] const std::string& lock_cause() const { return lock_cause_; }

  [[nodiscard]] bool want();  // returns true if the caller must add the key to a CommitQueue
  void start(Write&);         // fills in Write::had, the parts that the store already has
  // Exactly one of the next three functions must be called to end the write in flight.
  [[nodiscard]] Version record_result(const Written&);            // returns the version that the store has
  void record_row_locked(const std::string& cause, Instant now);  // the write has to be retried
  void failed();                                                  // the write got no reply
  void forget_tried_versions();                                   // call when the store's version is known
  void clear();

  // The parts that are in the store. Only valid while the row has unstored changes: Key sets this before it
  // makes the first one.
  Parts stored_parts;

 private:
  enum class State : std::uint8_t { idle, wanted, writing };

  void end_write();

  State state_ = State::idle;
  // Versions of the last write and of earlier writes that got no reply. Any of them may be in the store.
  std::vector<Version> tried_versions_;
  Parts writing_parts_;           // as sent in the last write
  bool in_doubt_ = false;         // a write got no reply, so the store may or may not have its row
  Instant locked_since_ = never;  // when writes began to find the row locked; never: not locked
  std::string lock_cause_;
};

// The stored responses that are replayed to retried requests. Invariant: a response is kept in memory until
// every lookup is sure to find it in the store.
class ResponseCache {
 public:
  [[nodiscard]] bool wants_lookups() const { return lookup_wanted_; }
  [[nodiscard]] bool is_busy() const { return lookup_wanted_ || lookups_in_flight_ != 0; }
  [[nodiscard]] StoredResponsePtr response_to(RepeatId) const;  // null: none is in memory

  const StoredResponse& record(StoredResponsePtr, Version row_version);  // keeps a new response
  void erase(Version);  // records that this row version erases all responses
  // Forgets all responses and lookup results, because another member may have changed them.
  void record_foreign_change(std::span<TurnQueue::Waiting>);
  void clear() { responses_.clear(); }

  void want_lookups() { lookup_wanted_ = true; }
  void start_lookups(Key&, std::span<TurnQueue::Waiting>, const CacheReads&, std::vector<Lookup>& into);
  // Passes the result of a lookup to the request that waits for it.
  void looked_up(const Lookup&, const StoredResponsePtr& found, std::span<TurnQueue::Waiting>);
  void lookup_failed() { --lookups_in_flight_; }

  [[nodiscard]] std::size_t unstored_bytes(std::size_t key_bytes) const;
  void add_unstored_to(Write&) const;
  // Call when the store has this version. Drops the responses that every lookup will now find there.
  void confirm(Version stored, std::span<const TurnQueue::Waiting>);
  void drop_unstored();

 private:
  struct RecordedResponse {  // a response from this node's app, kept to replay it if the request is retried
    StoredResponsePtr response;
    Version row_version;             // the row version that the response is stored with
    std::uint64_t first_lookup = 0;  // number of the first lookup after the response was stored; 0: unstored
  };

  std::vector<RecordedResponse> responses_;
  std::uint64_t lookup_batches_ = 0;          // how many batches of lookups have begun
  std::uint64_t foreign_changes_ = 0;         // times that another member was found to have changed the row
  std::optional<Version> unstored_erasure_;   // version of the latest erasure, until stored or dropped
  std::uint64_t lookups_before_erasure_ = 0;  // lookup_batches_ when the latest erasure was stored
  bool lookup_wanted_ = false;
  int lookups_in_flight_ = 0;
};

// Everything that is in progress for one key. Only keys that are in use have a KeyActivity.
struct KeyActivity {
  TurnQueue queue;
  CacheReads cache;
  RowWrites writes;
  ResponseCache repeats;  // responses to replay to retried requests
  OutputGate gate;        // holds back responses until their changes are stored
  // Counts the unfinished work that features have started after a commit. The key isn't released to its next
  // owner until this is zero. Table::end_hold() decrements it.
  std::size_t holds = 0;
  ServerId reader = 0;  // the store server that the key's reads and lookups are queued for

  [[nodiscard]] bool idle() const { return queue.running.empty() && is_idle_except_markers(); }
  // Whether the key is idle except for accesses with Access::marker, which neither read nor change it.
  [[nodiscard]] bool is_idle_except_markers() const;
  void clear();  // resets an idle object for reuse by another key; the vectors keep their capacity
};

}  // namespace ringside::keys

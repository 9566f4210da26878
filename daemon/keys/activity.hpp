// The requests and store operations that are in progress for one key. They are split into five classes, each of
// which maintains one invariant. Key (key.hpp) owns the row and passes results between them. Pure: no
// clock, I/O or threads.
//
// An *access* is one request's use of a key. A *turn* is the right to have the app handle a request for the
// key, normally held by one request at a time. Several reads may share a turn. A *part* is the data that one
// feature keeps in a key's row. A *delivery* is a stored request that ringside retries until it succeeds, and
// its *receipt* is the record that stops it from running twice.
#pragma once

#include <utility>

#include "daemon/keys/output_gate.hpp"

namespace ringside::keys {

// Limits that apply to all keys of a table.
struct Settings {
  bool stored = true;             // false: there is no store, so keys have no persistent state
  int concurrency = 1;            // maximum concurrent unshared turns per key; 0: no limit
  std::size_t queue = 64;         // maximum number of waiting requests per key
  std::size_t sharing = 64;       // maximum number of requests that share a turn
  std::size_t memory = 64 << 20;  // bytes per table above which unused rows are evicted
  // state.idempotency_max_per_key. If it is 0, there is no limit, so requests never have to wait for the
  // store to list the key's stored responses.
  std::int64_t response_bytes = 0;
};

// The lookup of one waiting request's stored response.
struct Lookup {
  Key* key;
  AccessId id;
  RepeatId repeat;
  bool is_delivery;
  std::uint64_t others_changes;  // calls of ResponseCache::note_others_change() before the lookup began
};

// The accesses to one key. Invariant: turns are given in arrival order, either to a group of reads or to
// other requests, but never to both at once.
struct TurnQueue {
  // Who has changed the value since a request began to run: its own calls, this node, or another member.
  enum class Changed : std::uint8_t { no, by_own_call, here, elsewhere };

  struct Running {
    AccessId id;
    Version saw;                         // the row version that the request saw when it began to run
    std::uint64_t transaction_id, turn;  // the ids of this request and of the turn's holder
    bool takes_turn, reads_only;
    RepeatId repeat;
    Now began;
    bool may_share, shares;  // Access::may_share, and whether the turn is in fact shared
    bool replays;            // the request gets a stored response
    bool is_delivery, is_exclusive;
    RepeatId marker{};       // an id that the request shows to other accesses' conditions while it runs
    bool is_stale = false;   // the request saw a change that was later refused, or an erased response
    bool is_erased = false;  // the key was erased during the request; the response may hold erased data
    Parts erased_parts{};    // if has_erased(): the parts that the erasure removed
    Changed changed = Changed::no;
    bool was_read_by_api = false;  // the app has read the value by GET /v1/state while serving this request
    bool is_released = false;      // the key has been released, which only a long poll can outlast

    [[nodiscard]] bool is_among(std::string_view callers) const { return is_caller(transaction_id, callers); }
    [[nodiscard]] bool has_erased() const { return is_erased && changed == Changed::by_own_call; }
    // Whether the request is in a shared turn, and an unrelated request has changed the value that it saw.
    [[nodiscard]] bool is_outdated() const { return shares && changed > Changed::by_own_call; }
    [[nodiscard]] bool conflicts_with(const Change&, Version latest) const;
  };
  struct Count {  // counts the requests that have the key's turn
    std::size_t alone = 0, shared = 0;
    bool has_exclusive = false;

    void add(bool shares, bool is_exclusive) {
      ++(shares ? shared : alone);
      has_exclusive = has_exclusive || is_exclusive;
    }
    // Whether one more request of this kind may get the turn.
    [[nodiscard]] bool have_room(bool shares, bool is_exclusive, const Settings&) const;
  };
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
  };

  std::vector<Running> running;
  std::vector<Waiting> waiting;  // sorted by Access::arrived
  // The key is making a delivery to itself (Change::delivered), and the result hasn't been recorded yet.
  bool has_own_delivery = false;

  [[nodiscard]] bool is_busy() const { return !running.empty() || !waiting.empty() || has_own_delivery; }
  [[nodiscard]] const Running* find_caller(std::string_view callers) const;
  [[nodiscard]] Count turns() const;
  [[nodiscard]] bool is_running(RepeatId) const;
  [[nodiscard]] bool mark_stale_callers(const Change&);
  Running stop(std::vector<Running>::iterator);       // removes and returns the running request
  void note(Changed, std::string_view callers = {});  // records a change of the value in all running requests
  void note_erasure(std::string_view callers, const Parts& removed);
  void remove(AccessId);
};

// Tracks the store reads that fill the cached row, which are numbered from 1. Invariant: a read only serves
// requests that arrived before it began.
class CacheReads {
 public:
  [[nodiscard]] bool is_wanted() const { return is_wanted_; }
  [[nodiscard]] bool is_busy() const { return is_wanted_ || is_reading_; }
  [[nodiscard]] bool has_begun(std::uint64_t read) const { return read <= begun_; }
  [[nodiscard]] bool is_done(std::uint64_t read) const { return read <= done_; }
  // The Access::ownership for which the result of the latest read is valid.
  [[nodiscard]] std::int64_t ownership() const { return ownership_reading_; }
  // Whether a read returned an outdated row, because it ran before a write that has completed in the
  // meantime.
  [[nodiscard]] bool is_outdated(Version found, Version stored) const {
    return written_since_ && found.count() < stored.count();
  }

  // Requests a read.
  void want() { is_wanted_ = true; }
  [[nodiscard]] std::uint64_t join_next(std::int64_t ownership);  // returns the number of the next read
  void start();
  void finish();  // lets the requests that wait for this read or an earlier one run
  // Ends a read whose row conflicts with the unstored change. Its requests wait until take_set_aside().
  void set_aside(const Row&);
  [[nodiscard]] std::optional<Row> take_set_aside();  // nullopt: there is none, or a newer read is in flight
  void note_write() { written_since_ = true; }
  void invalidate_current() { ownership_reading_ = 0; }
  void invalidate_all() { ownership_wanted_ = ownership_reading_ = 0; }
  void clear();

 private:
  std::uint64_t begun_ = 0, done_ = 0;  // the numbers of the latest reads to begin and to finish
  bool is_wanted_ = false, is_reading_ = false;
  bool written_since_ = false;  // a write has completed since the read began
  std::optional<Row> set_aside_;
  std::int64_t ownership_wanted_ = 0, ownership_reading_ = 0;
};

// Tracks the writes of the row. Invariant: only one write is in flight at a time. A write that got no reply
// may still have been stored.
class RowWrites {
 public:
  [[nodiscard]] bool is_busy() const { return state_ != State::idle; }
  [[nodiscard]] bool has_tried(Version) const;
  [[nodiscard]] bool in_doubt() const { return in_doubt_; }
  [[nodiscard]] Instant locked_since() const { return locked_since_; }
  [[nodiscard]] const std::string& lock_cause() const { return lock_cause_; }

  [[nodiscard]] bool want();  // returns true if the caller must add the key to a CommitQueue
  void start(Write&);         // fills in Write::had, the parts that the store already has
  // Exactly one of the next three functions must be called to end the write in flight.
  [[nodiscard]] Version answered(const Written&);            // returns the version that the store has
  void found_locked(const std::string& cause, Instant now);  // the write has to be retried
  void failed();
  void forget_tries();  // call when the store's version is known
  void clear();

  // The parts that are in the store. Only valid while the row has unstored changes: Key sets this before it
  // makes the first one.
  Parts stored_parts;

 private:
  enum class State : std::uint8_t { idle, wanted, writing };

  void end();

  State state_ = State::idle;
  // Versions of the last write and of earlier writes that got no reply. Any of them may be in the store.
  std::vector<Version> tried_;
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
  [[nodiscard]] bool is_busy() const { return lookup_wanted_ || looking_up_ != 0; }
  [[nodiscard]] StoredResponsePtr response_to(RepeatId) const;  // null: none is in memory

  const StoredResponse& record(StoredResponsePtr, Version made);
  void erase(Version);
  void note_others_change(std::span<TurnQueue::Waiting>);
  void clear() { recorded_.clear(); }

  void want_lookups() { lookup_wanted_ = true; }
  void start_lookups(Key&, std::span<TurnQueue::Waiting>, const CacheReads&, std::vector<Lookup>& into);
  void looked_up(const Lookup&, const StoredResponsePtr& found, std::span<TurnQueue::Waiting>);
  void lookup_failed() { --looking_up_; }

  [[nodiscard]] std::size_t unstored_bytes(std::size_t key_bytes) const;
  void add_unstored(Write&) const;
  void confirm(Version stored, std::span<const TurnQueue::Waiting>);
  void drop_unstored();

 private:
  struct Recorded {  // a response from this node's app, kept to replay it if the request is retried
    StoredResponsePtr response;
    Version made;                    // the row version that the response is stored with
    std::uint64_t first_lookup = 0;  // number of the first lookup after the response was stored; 0: unstored
  };

  std::vector<Recorded> recorded_;
  std::uint64_t lookups_taken_ = 0;
  std::uint64_t others_changes_ = 0;          // times that another member was found to have changed the row
  std::optional<Version> erasure_;            // version of the latest erasure, until stored or dropped
  std::uint64_t lookups_before_erasure_ = 0;  // lookups_taken_ when the latest erasure was stored
  bool lookup_wanted_ = false;
  int looking_up_ = 0;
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

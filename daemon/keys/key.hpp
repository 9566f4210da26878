// The record of one key: its holder, its turn queue, its cached row, its timers. A pure value: no clock,
// thread or store (decisions/0069, 0083). Records belong to a Table (table.hpp), which is their only caller.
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
// A request with a RepeatId runs once: its response is stored together with its change, and a repeat gets the
// stored response. The key looks the response up before such a request runs, unless it knows that the id is
// new, and again if another member has changed the key since. If two members run the same request, the store
// accepts the change of one, and the other finds the stored response.
#pragma once

#include <boost/intrusive/list_hook.hpp>
#include <deque>
#include <memory>
#include <vector>

#include "daemon/base/rng.hpp"
#include "daemon/keys/access.hpp"
#include "daemon/keys/commit_queue.hpp"
#include "daemon/keys/response_ids.hpp"
#include "daemon/keys/timers.hpp"

namespace ringside::keys {

struct Settings {
  bool stored = true;                    // false: there is no store, and keys only have turns and holders
  int concurrency = 1;                   // most concurrent turns per key that are not shared; 0: no limit
  std::size_t queue = 64;                // maximum number of waiting requests per key
  std::size_t sharing = 64;              // most requests that share a turn
  std::size_t memory = 64 << 20;         // bytes per table above which unused rows are evicted
  std::size_t failing_alarms = 100'000;  // most retrying alarms per table; others wait for the next poll
  std::int64_t response_bytes = 0;  // state.answers_per_key; 0: no limit, so no request waits for a Listing
};

// The lookup of one waiting request's stored response.
struct Lookup {
  Key* key;
  AccessId id;
  RepeatId repeat;
  bool is_message;
  std::uint64_t others_changes;  // Traffic::others_changes when the lookup began
};

// The work of one table for one server of the store.
struct ServerQueue {
  CommitQueue commits;
  std::vector<Key*> to_read{}, to_look_up{};
  std::vector<std::string> to_verify{};  // keys whose cached rows are to be compared with the store
  std::vector<Key*> reading{};           // the batch in flight: these, or `looking_up`
  std::vector<Lookup> looking_up{};
};

// State shared by the keys of one table. Keys queue their store operations and events here for the table.
struct KeyContext {
  Settings settings;
  StoreStatus& store;
  Rng rng;
  std::deque<ServerQueue> queues{};  // by ServerId; a deque, because it may grow while a queue is in use
  std::vector<Event> events{};
  std::vector<Loss> losses{};

  [[nodiscard]] ServerQueue& queue(ServerId);
};

// The requests and store operations in progress for a key. A key that is not in use has no Traffic.
struct Traffic {
  // Who has changed the value since a request began to run: its own calls, this node, or another member.
  enum class Changed : std::uint8_t { no, by_own_call, here, elsewhere };

  struct Running {
    AccessId id;
    Version saw;
    std::uint64_t ticket, turn;
    bool takes_turn, reads_only;
    RepeatId repeat;
    WallTime began;
    bool may_share, shares;     // Access::may_share, and whether the turn is in fact shared
    bool replays;               // the request gets a stored response
    bool is_stale = false;      // the request saw a change that was later refused, or an erased response
    bool is_erased = false;     // the key was erased during the request; the response may hold erased data
    OutboxPtr erased_outbox{};  // with has_erased(): the messages that the erasure has removed
    Changed changed = Changed::no;
    bool was_shown = false;  // the app has read the value by GET /v1/state while serving this request

    [[nodiscard]] bool is_among(std::string_view callers) const;
    [[nodiscard]] bool has_erased() const { return is_erased && changed == Changed::by_own_call; }
    // Whether the request is in a shared turn, and an unrelated request has changed the value that it saw.
    [[nodiscard]] bool is_outdated() const { return shares && changed > Changed::by_own_call; }
    [[nodiscard]] bool comes_too_late(const Change&, Version latest) const;
  };
  struct Turns {  // counts the requests that have the key's turn
    std::size_t alone = 0, shared = 0;

    void add(bool shares) { ++(shares ? shared : alone); }
    [[nodiscard]] bool have_room(bool shares, const Settings&) const;
  };
  struct Waiting : Access {
    std::uint64_t read = 0;           // number of the row read that the request awaits (reads_taken); 0: none
    std::uint64_t lookup = 0;         // number of the request's response lookup; 0: none yet, or invalidated
    StoredResponsePtr response{};     // the stored response to replay; null: none has been found
    bool has_sharing_caller = false;  // the request is a call within a shared turn
    bool wants_lookup = false;        // the next batch of lookups includes this request
    bool is_looked_up = false;        // the lookup has finished
    bool was_late = false;            // the message was late before its lookup began
    bool unchecked = false;           // the store cannot be read, so the request gets the cached row
  };
  struct Committing {  // a response that waits until its version is stored
    AccessId id;
    Version saw;
  };
  struct Recorded {  // a response of this node's app, kept to answer repeats of its request
    StoredResponsePtr response;
    Version made;
    std::uint64_t first_lookup = 0;  // number of the first lookup after the response was stored; 0: unstored
  };

  // --- the turn queue
  std::vector<Running> running;
  std::vector<Waiting> waiting;  // in arrival order
  std::vector<Committing> committing;

  // --- stored responses
  std::vector<Recorded> recorded;
  std::uint64_t lookups_taken = 0;
  std::uint64_t others_changes = 0;          // times that another member was found to have changed the row
  std::optional<Version> erasure;            // version of the latest erasure, until stored or dropped
  std::uint64_t lookups_before_erasure = 0;  // lookups_taken when the latest erasure was stored
  bool lookup_wanted = false;
  int looking_up = 0;

  // --- reads of the row
  ServerId reader = 0;  // the server whose queue has the key's reads and lookups
  std::uint64_t reads_taken = 0, reads_done = 0;
  bool read_wanted = false, reading = false;
  bool written_since = false;      // a write has completed since the read began
  std::optional<Row> replaced_by;  // a row that was read but conflicts with the unstored change
  std::int64_t tenure_wanted = 0, tenure_reading = 0;

  // --- writes of the row
  bool write_wanted = false, writing = false;
  // Versions of the last write and of earlier writes that got no reply. Any of them may be in the store.
  std::vector<Version> tried;
  OutboxPtr stored_outbox, writing_outbox;  // while a change is unstored: in the store, and in the last write
  StreamsPtr stored_streams, writing_streams;  // likewise
  std::vector<RepeatId> delivered;             // the messages of stored_outbox that have been delivered
  bool in_doubt = false;         // a write got no reply, so the store may or may not have its row
  Instant locked_since = never;  // when writes began to find the row locked; never: not locked
  std::string lock_cause;

  [[nodiscard]] bool idle() const;
  void clear();  // resets an idle Traffic for reuse by another key; the vectors keep their capacity

  [[nodiscard]] const Running* find_caller(std::string_view callers) const;
  [[nodiscard]] Turns turns() const;
  [[nodiscard]] bool mark_stale_callers(const Change&);
  Running stop(std::vector<Running>::iterator);
  void note(Changed, std::string_view callers = {});
  [[nodiscard]] bool has_tried(Version) const;
  [[nodiscard]] bool is_running(RepeatId) const;
  [[nodiscard]] StoredResponsePtr response_to(RepeatId) const;
  void erase_responses(Version);
  void forget_lock();
};

// An adapter's data for a key. Only the adapter reads it.
struct Attachment {
  virtual ~Attachment() = default;
};

// Whether the key's former owner still uses the key (handover.hpp).
enum class Handover : std::uint8_t {
  done,
  awaited,  // the former owner still uses the key, so requests wait
  overdue,  // the wait has timed out: requests run, but each reads the row again
};

// Asks the store for the ids of all stored responses of a key (ResponseIds::start_listing()).
struct Listing {
  std::string key;
  Version since;
  std::size_t most;  // the listing fails if the key has more responses
};

// Millions of records may be cached, so the order of the fields avoids padding.
struct Key {
  const std::string name;
  const std::uint32_t hash;  // hash of the name on the ring
  std::uint32_t bytes = 0;   // the key's share of Table::Counts::bytes; 0: neither cached nor in use

  // --- the cached row
  Row row{};                                 // the newest row; the store may not have it yet
  Version stored{};                          // the version of the row in the store, as far as this node knows
  std::int64_t tenure = 0;                   // the Access::tenure for which the cached row is valid; 0: none
  std::unique_ptr<ResponseIds> responses{};  // null: the key has no stored responses
  // Until then the store cannot have deleted the row as a tombstone, so an older version there is a Loss.
  std::chrono::sys_time<std::chrono::duration<std::int32_t, std::ratio<60>>> kept_until{};
  bool known = false;       // the row has been read from the store
  bool was_served = false;  // this node's app has served the key; only recorded for drain.app_path
  // The last read has changed the value. The next ones run alone, or most of them would have to run twice.
  bool reads_change = false;

  // --- fields that keep the record alive after its row is evicted
  Handover handover = Handover::done;
  std::unique_ptr<OutboxTimer> timer{};
  std::unique_ptr<Attachment> attachment{};

  std::unique_ptr<Traffic> traffic{};                             // null: not in use
  boost::intrusive::list_member_hook<> by_use{}, by_residence{};  // hooks for the table's lists

  [[nodiscard]] bool has_unstored() const { return row.version != stored; }
  [[nodiscard]] bool is_resident() const { return handover != Handover::done || timer || attachment; }
  [[nodiscard]] const OutboxPtr& stored_outbox() const {
    return has_unstored() ? traffic->stored_outbox : row.outbox;
  }
  [[nodiscard]] const StreamsPtr& stored_streams() const {
    return has_unstored() ? traffic->stored_streams : row.streams;
  }
  // Whether a new owner has to wait: a request may still change the key here, or a change is not stored yet.
  [[nodiscard]] bool is_in_use() const;

  void doubt();  // marks the cached row and reads in flight as stale: another member may change the key
  void end_handover_wait(Now, KeyContext&);

  // All functions below require `traffic` to be set. Those that Table also has are described in table.hpp.

  // --- requests
  [[nodiscard]] Begun begin(Access, Now, Seen&, KeyContext&);
  [[nodiscard]] Committed commit(AccessId, const Change*, Now, KeyContext&);
  void end(AccessId, Now, KeyContext&);
  void add_heir(AccessId, AccessId heir);
  void give_turns(Now, KeyContext&);

  // --- reads. Call give_turns() after the last looked_up() or lookup_failed() of a batch.
  void start_read();
  void read(const Loaded&, Now, KeyContext&);
  void read_failed(Now, KeyContext&);
  void reads_are_late(Now, KeyContext&);
  void want_read(KeyContext&);  // reads the row although no request waits for it
  void start_lookups(std::vector<Lookup>& into);
  void looked_up(const Lookup&, const StoredResponsePtr&);
  void lookup_failed(const Lookup&, KeyContext&);

  // --- writes
  [[nodiscard]] std::size_t write_bytes() const;
  [[nodiscard]] Write start_write();
  void written(const Written&, Now, KeyContext&);
  void write_failed(KeyContext&);
  void settle_all(CommitResult, const std::string& cause, KeyContext&);

 private:
  [[nodiscard]] bool is_valid_for(const Access&, const Settings&) const;
  [[nodiscard]] bool shares(const Access& access) const { return access.may_share && !reads_change; }
  [[nodiscard]] bool may_have_response(const Access& access, WallTime now) const {
    return (responses && responses->may_have(access.repeat, now)) ||
           (access.is_message && is_late(access.repeat, now));
  }
  void run(Traffic::Waiting&, Now, Seen&);
  [[nodiscard]] bool apply_to_streams(const Change&, WallTime now);
  void apply(const Change&, const Traffic::Running&, Now, KeyContext&);
  void want_read(Traffic::Waiting&, KeyContext&);
  void want_lookup(Traffic::Waiting&, KeyContext&);
  void want_write(KeyContext&);
  [[nodiscard]] ServerQueue& reads_queue(KeyContext&);
  void confirm(Version, WallTime now, KeyContext&);
  void drop_changes(const Row& found, CommitResult, const std::string& cause, WallTime now, KeyContext&);
  void take(const Row&, std::int64_t valid_in, WallTime now, KeyContext&);
  void check_for_loss(Version found, WallTime now, KeyContext&) const;
  void note_stored(Version, WallTime now);
  void take_responses(const ResponseList&, WallTime now);
};

}  // namespace ringside::keys

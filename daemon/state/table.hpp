// The state of the keys that this node serves. A pure value: no clock, thread or store (decisions/0069).
//
// A request for a key takes a turn: normally the app runs one request per key at a time. The request gets the
// key's value and version, and may respond with a new value. The next request sees that value immediately,
// before it is stored. A response leaves the node only after everything that it has seen is stored. A burst
// of changes to one key therefore needs only one row write.
//
// The store is authoritative: each write names the version that it replaces. If another member has changed
// the key in the meantime, the write is refused, and so are all responses that depend on it.
//
// A value in memory is valid only if this node has owned the key continuously since the value was read.
// Otherwise it is read again before the request runs.
//
// A request with a RepeatId runs once: its response is stored together with its change, and a repeat gets the
// stored response. The table looks the response up before such a request runs, and again if another member
// has changed the key since. If two members run the same request concurrently, the store accepts the change
// of one, and the other finds the stored response.
//
// A row that cannot be written affects only its own key (decisions/0079). A locked row is retried separately
// for a limited time. After that, or at once if the store rejects the row, its unstored changes are dropped.
#pragma once

#include <algorithm>
#include <boost/unordered/unordered_map.hpp>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "daemon/base/ids.hpp"
#include "daemon/base/rng.hpp"
#include "daemon/base/text_hash.hpp"
#include "daemon/base/time.hpp"
#include "daemon/state/row.hpp"

namespace ringside::state {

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
  RepeatId repeat{};       // with a store only
  std::uint64_t turn = 0;  // set by begin(): the ticket of the access whose turn it has or shares; 0: none
};

// The state that a request sees.
struct Seen {
  Version version;
  ValuePtr value;
  WallTime alarm{};          // Row::alarm
  bool unchecked = false;    // served from memory without the required read: the store is unavailable
  KeptAnswerPtr answer{};    // the stored response of an earlier run; the request must not run again
  bool has_expired = false;  // `value` is null, but a running request can still give it a new lifetime
};

// `over` applies to a change of the value. A change of only the lifetime may follow a change by a call of the
// same request. A change of only the alarm or the stored response overwrites nothing that the app has
// computed, so only a change by another member makes it stale.
struct Change {
  std::optional<ValuePtr> value{};  // null: deletes the value and the alarm; nullopt: unchanged
  // The value expires after this time without a change. 0: never; nullopt: unchanged (never for a new value).
  std::optional<Millis> lifetime{};
  std::optional<Version> over{};    // the change applies only if this is still the version
  std::optional<WallTime> alarm{};  // the epoch: removes the alarm; nullopt: unchanged
  KeptAnswerPtr answer{};           // the response to store for repeats; null: they run again
  // Removes this alarm, unless it has been set to another time meanwhile.
  std::optional<WallTime> ends_alarm{};
  std::string_view callers{};  // Access::callers of the changing call; only answer() reads it
  // With a null `value`: also erases the key's stored responses and those of running requests
  // (decisions/0080).
  bool erases = false;
};

enum class Begun : std::uint8_t {
  runs,        // the request can run now
  waits,       // an event follows: Runs or Refused
  queue_full,  // too many requests wait for their turn; the access has ended
  store_away,  // the store is unavailable; the access has ended, and the app has not run
};

enum class Answered : std::uint8_t {
  stored,               // the response may be sent; the access has ended
  waits,                // an event follows: Settled
  changed,              // the key has changed concurrently, so nothing was applied; the access has ended
  changed_by_own_call,  // like `changed`, but only calls of this access have changed the key
};

// The commit result of a response that waited for the store.
enum class Fate : std::uint8_t {
  stored,
  refused,  // another member has changed the key: nothing was stored
  unsure,   // like `refused`, but an earlier reply of the store was lost: the change may have been stored
  late,     // the store has failed for Settings::patience. The change is still retried and may be stored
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
  Fate fate;
  Version version{};    // the version that the access created or saw
  std::string cause{};  // Written::cause for `dropped` and `late`; empty: the whole store has failed
};
using Event = std::variant<Runs, Refused, Settled>;

// Why an available store has not written a row.
enum class Obstacle : std::uint8_t {
  none,
  locked,    // another transaction holds the row, or the row of one of its stored responses
  rejected,  // by a constraint, a trigger or a limit of the database
};

// The result of one Write.
struct Written {
  bool stored = false;
  Row now{};  // if not stored: the store's current row
  Obstacle obstacle = Obstacle::none;
  std::string cause{};  // describes the obstacle in a sentence that names the remedy
};

class Table {
 public:
  struct Settings {
    bool stored = true;                           // false: there is no store, and the table only gives turns
    int concurrency = 1;                          // requests of one key in the app; 0: any number
    std::size_t queue = 64;                       // maximum number of waiting requests per key
    std::size_t memory = 64 << 20;                // bytes of values that are not in use
    Duration patience = std::chrono::seconds(1);  // a slower store is treated as unavailable
    Duration lock_pause = std::chrono::milliseconds(100);  // before a locked row is tried again
    std::size_t batch_bytes = 8 << 20;  // of the writes in one batch; a larger write is a batch of its own
  };
  Table(const Settings&, std::uint64_t seed);
  ~Table();
  Table(const Table&) = delete;
  Table& operator=(const Table&) = delete;

  // --- from requests
  [[nodiscard]] Begun begin(std::string_view key, const Access&, Now, Seen&);
  // Reports the app's response. `change` is null if the response leaves the value unchanged.
  [[nodiscard]] Answered answer(std::string_view key, AccessId, const Change*, Now);
  // Ends an access that has no response or is no longer awaited. A change passed to answer() is still stored.
  void end(std::string_view key, AccessId, Now);

  // Records that a call has given the app the key's value, for the running accesses in `callers`.
  void note_shown(std::string_view key, std::string_view callers);
  [[nodiscard]] bool was_shown(std::string_view key, AccessId) const;  // of a running access

  // --- from the store's thread: keys to read, and rows to write. One batch of each may be in flight. The
  // views and pointers are valid until the batch's result is reported.
  [[nodiscard]] bool has_reads() const { return !to_read_.empty(); }
  [[nodiscard]] bool has_writes() const { return !to_write_.empty(); }
  // When take_writes() returns the locked rows again, even without has_writes(). never: no row is locked.
  [[nodiscard]] Instant retry_at() const { return locked_.empty() ? never : retry_at_; }
  [[nodiscard]] std::vector<std::string_view> take_reads(Instant now);
  [[nodiscard]] std::vector<Write> take_writes(Instant now);  // in ascending order of their keys
  void read(std::span<const Row>, Now);                       // in the order of the keys
  void written(std::span<const Written>, Now);                // likewise
  void read_failed(Now);
  void write_failed(Now);                      // any row may or may not be stored; all are retried
  void reads_work() { read_failed_ = false; }  // after read_failed()
  // The same for stored responses of requests that may be repeats. Row reads come first, and a batch of
  // lookups is never in flight together with a batch of reads.
  [[nodiscard]] bool has_lookups() const { return !to_look_up_.empty(); }
  [[nodiscard]] std::vector<RepeatId> take_lookups(Instant now);
  void looked_up(std::span<const KeptAnswerPtr>, Now);  // in the order of the lookups; null: there is none
  void lookups_failed(Now);

  // Events since the last call.
  [[nodiscard]] std::vector<Event> take_events() { return std::exchange(events_, {}); }
  [[nodiscard]] bool has_events() const { return !events_.empty(); }

  // Sets the keys that their former owner still uses, replacing the previous list. Requests for them wait, or
  // without `wait` read the value each time. Keys that leave the list are read again.
  void set_in_use_elsewhere(std::vector<std::string> keys, bool wait, Now);
  // Another member may change the key. Invalidates completed and in-flight reads for later requests.
  void doubt(std::string_view key);

  [[nodiscard]] bool has_waiting(std::string_view key) const;  // requests wait for the key
  // The ticket of the request that holds the key's turn. 0: there is none, or more than one.
  [[nodiscard]] std::uint64_t holder(std::string_view key) const;

  // --- status
  [[nodiscard]] bool cannot_read(Instant now) const { return read_failed_ || is_late(reading_since_, now); }
  [[nodiscard]] bool cannot_write(Instant now) const {
    return writes_fail_since_ != never || is_late(writing_since_, now);
  }
  // Written::cause while the key's row is locked; otherwise empty.
  [[nodiscard]] std::string lock_cause(std::string_view key) const;
  [[nodiscard]] std::size_t size() const { return entries_.size(); }
  [[nodiscard]] std::size_t bytes() const { return bytes_; }
  [[nodiscard]] std::size_t unstored() const;  // keys with changes that the store does not have yet
  // Keys that a request is using here or that have unstored changes, filtered by `wanted`.
  [[nodiscard]] std::vector<std::string> in_use(const std::function<bool(std::string_view)>& wanted) const;

 private:
  struct Traffic;
  struct Entry;

  Entry& open(std::string_view key);
  [[nodiscard]] bool counts(const Entry&, const Access&) const;
  [[nodiscard]] bool is_elsewhere(std::string_view key) const {
    return !elsewhere_.empty() && std::ranges::binary_search(elsewhere_, key);
  }
  [[nodiscard]] bool is_held_back(std::string_view key) const {
    return elsewhere_waits_ && is_elsewhere(key);
  }
  void want_read(Entry&, const Access&);
  void want_write(Entry&);
  void want_lookup(Entry&);
  void run(Entry&, const Access&, Now, Seen&, bool unchecked, KeptAnswerPtr);
  void give_turns(Entry&, Now);
  void change(Entry&, const Change&, Now, WallTime seen_at, bool erases_answer);
  void stored(Entry&, Version);
  void refused(Entry&, const Row& now);
  void fill_batch(std::vector<Entry*>& from);
  void wait_for_lock(Entry&, const std::string& cause, Instant now);
  void drop_changes(Entry&, const Row& now, Fate, const std::string& cause);
  void settle_held(Traffic&, Fate, const std::string& cause);
  void take_replacement(Entry&);
  void take(Entry&, const Row&, std::int64_t tenure);
  [[nodiscard]] bool is_late(Instant since, Instant now) const;
  void rest(Entry&);
  void evict();
  void link(Entry&);
  void unlink(Entry&);
  void resize(Entry&);

  Settings settings_;
  Rng rng_;
  boost::unordered_map<std::string, Entry, TextHash, std::equal_to<>> entries_;
  Entry *newest_ = nullptr, *oldest_ = nullptr;  // LRU list of the entries that are not in use
  std::size_t bytes_ = 0;
  std::vector<std::string> elsewhere_;  // sorted
  bool elsewhere_waits_ = true;
  struct LookingUp {
    Entry* entry;
    AccessId id;
    std::uint64_t others_changes;  // Traffic::others_changes at that time
  };
  std::vector<Entry*> to_read_, to_write_, to_look_up_, reading_, writing_;
  std::vector<LookingUp> looking_up_;
  std::vector<Entry*> locked_;  // to be written again at retry_at_
  Instant retry_at_ = never;
  Instant reading_since_ = never, writing_since_ = never;
  bool read_failed_ = false;
  Instant writes_fail_since_ = never;  // reset when a write succeeds
  std::vector<Event> events_;
  std::vector<std::unique_ptr<Traffic>> spare_;
};

}  // namespace ringside::state

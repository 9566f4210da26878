// The state of the keys that this node serves: a value, without clock, thread or store (decisions/0069).
//
// A request for a key takes a turn: as a rule one request at a time runs in the app for one key. It gets the
// key's value and version, and may answer with a new value. The next request then sees that value at once,
// although the store does not have it yet. An answer leaves the node only when everything that it has seen is
// stored. So a burst of changes of one key costs the store one row.
//
// The store has the last word: each write names the version that it replaces. If another member has changed the key
// meanwhile, the write is refused, and with it all answers that are built on it.
//
// A value in memory counts only for a node that has owned the key without a break since it was read. Otherwise
// it is read again before the request runs.
//
// A request with a RepeatId runs once: its answer is stored together with what it has changed, and a repeat gets that
// answer. So the store is asked for the answer before such a request runs, and asked again if another member turns out
// to have changed the key since. If two members run the same request at the same time, the store takes the change of one
// of them, and the other one finds its answer.
//
// A row that the store cannot write harms its own key only (decisions/0079). A locked row is tried again for a while, apart
// from the others. After that time, or at once if the store rejects the row, the key's unstored changes are dropped.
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

using AccessId = Id<struct AccessTag>;  // of one request for a key; never used again

struct Access {
  AccessId id{};
  bool takes_turn = true;   // false: it runs beside the others (long polls, calls of /v1/state)
  bool reads_only = false;  // GET and HEAD: they go on from memory while the store is away
  // Since when this node has owned the key (ring/tenure.hpp); 0: it does not, or is not sure of it. Then the
  // value is read anew for this access.
  std::int64_t tenure = 0;
  // Names this access for calls that its app makes while it runs, and the accesses that this one was called by: 16 hex
  // digits each. A call from a request that has the key does not wait for that request. 0: it has no
  // ticket. The view is read by begin() only.
  std::uint64_t ticket = 0;
  std::string_view callers{};
  RepeatId repeat{};       // with a store only
  std::uint64_t turn = 0;  // set by begin(): the ticket of the access whose turn it has or shares; 0: none
};

// What a request gets to see.
struct Seen {
  Version version;
  ValuePtr value;
  WallTime alarm{};          // Row::alarm
  bool unchecked = false;    // from memory, though it should have been read: the store is away
  KeptAnswerPtr answer{};    // the request has been answered before, and is not to run again
  bool has_expired = false;  // `value` is null, but a running request can still give it a new lifetime
};

// `over` applies to a change of the value. A lifetime alone may follow a change by a call of the same request. An alarm or an
// answer alone overwrites nothing that the app has computed: only a change by another member makes it stale.
struct Change {
  std::optional<ValuePtr> value{};  // null: deletes it, and the alarm with it; none: stays as it is
  // The value is deleted after this time without a change; 0: never; none: never for a new value, else as it is.
  std::optional<Millis> lifetime{};
  std::optional<Version> over{};    // counts only if this is still the version
  std::optional<WallTime> alarm{};  // the epoch: there is none any more; none: stays as it is
  KeptAnswerPtr answer{};           // for repeats of the request; null: they run again
  // Removes this alarm, unless it has been set to another time meanwhile.
  std::optional<WallTime> ends_alarm{};
  std::string_view callers{};  // of the call that makes it (Access::callers); read by answer() only
  // With a null `value`: the key's answers are erased, too, and so are those of the requests that are running
  // (decisions/0080).
  bool erases = false;
};

enum class Begun : std::uint8_t {
  runs,        // it has what it needs
  waits,       // an event follows: Runs or Refused
  queue_full,  // too many wait for their turn; the access is over
  store_away,  // the same; the app has surely not run
};

enum class Answered : std::uint8_t {
  stored,               // the answer may leave; the access is over
  waits,                // an event follows: Settled
  changed,              // the key has changed meanwhile, so nothing was changed; the access is over
  changed_by_own_call,  // the same, and only calls of this access have changed the key
};

// What becomes of an answer that waited for the store.
enum class Fate : std::uint8_t {
  stored,
  refused,  // another member has changed the key: nothing was stored
  unsure,   // the same, and the store had lost an earlier reply: it may have been stored before
  late,  // the store has failed for Settings::patience. The change is still tried, and counts if it gets there
  dropped,  // the key's row stayed locked, or the store has rejected it: nothing was stored
};

struct Runs {
  AccessId id;
  Seen seen;
};
struct Refused {  // the store is away
  AccessId id;
};
struct Settled {  // the access is over
  AccessId id;
  Fate fate;
  Version version{};    // that it has made, or seen
  std::string cause{};  // of `dropped` and `late`: Written::cause; empty: the whole store has failed
};
using Event = std::variant<Runs, Refused, Settled>;

// Why a store that works has not written one row.
enum class Obstacle : std::uint8_t {
  none,
  locked,    // another transaction holds the row, or the row of one of its answers
  rejected,  // by a constraint, a trigger or a limit of the database
};

// The store's answer to one Write.
struct Written {
  bool stored = false;
  Row now{};  // if not: what the store has instead
  Obstacle obstacle = Obstacle::none;
  std::string cause{};  // of the obstacle: a sentence that names the remedy
};

class Table {
 public:
  struct Settings {
    bool stored = true;                           // false: there is no store, and the table only gives turns
    int concurrency = 1;                          // requests of one key in the app; 0: any number
    std::size_t queue = 64;                       // of one key: requests that wait for their turn
    std::size_t memory = 64 << 20;                // bytes of values that are not in use
    Duration patience = std::chrono::seconds(1);  // a store that answers later counts as away
    Duration lock_pause = std::chrono::milliseconds(100);  // before a locked row is tried again
    std::size_t batch_bytes = 8 << 20;  // of the writes in one batch; a larger write is a batch of its own
  };
  Table(const Settings&, std::uint64_t seed);
  ~Table();
  Table(const Table&) = delete;
  Table& operator=(const Table&) = delete;

  // --- from requests
  [[nodiscard]] Begun begin(std::string_view key, const Access&, Now, Seen&);
  // The app's answer is there. `change`: null if it leaves the value as it is.
  [[nodiscard]] Answered answer(std::string_view key, AccessId, const Change*, Now);
  // It has no answer, or nobody waits for it any more. A change that was answered is stored all the same.
  void end(std::string_view key, AccessId, Now);

  // A call has given the app the key's value. This holds for the running accesses among `callers` (Access::callers).
  void note_shown(std::string_view key, std::string_view callers);
  [[nodiscard]] bool was_shown(std::string_view key, AccessId) const;  // of a running access

  // --- from the store's thread: keys to read, and rows to write. One batch of each may be under way. The views
  // and pointers are valid until the batch has been answered.
  [[nodiscard]] bool has_reads() const { return !to_read_.empty(); }
  [[nodiscard]] bool has_writes() const { return !to_write_.empty(); }
  // From this time on take_writes() gives the rows that were locked, also without has_writes(); never: there are none.
  [[nodiscard]] Instant retry_at() const { return locked_.empty() ? never : retry_at_; }
  [[nodiscard]] std::vector<std::string_view> take_reads(Instant now);
  [[nodiscard]] std::vector<Write> take_writes(Instant now);  // in ascending order of their keys
  void read(std::span<const Row>, Now);                       // in the order of the keys
  void written(std::span<const Written>, Now);                // likewise
  void read_failed(Now);
  void write_failed(Now);                      // any of it may have been stored or not; it is tried again
  void reads_work() { read_failed_ = false; }  // after read_failed()
  // The same for answers to requests that may be repeats. Rows that have to be read come first, and a batch of
  // lookups is not under way beside one of reads.
  [[nodiscard]] bool has_lookups() const { return !to_look_up_.empty(); }
  [[nodiscard]] std::vector<RepeatId> take_lookups(Instant now);
  void looked_up(std::span<const KeptAnswerPtr>, Now);  // in the order of the lookups; null: there is none
  void lookups_failed(Now);

  // Events since the last call.
  [[nodiscard]] std::vector<Event> take_events() { return std::exchange(events_, {}); }
  [[nodiscard]] bool has_events() const { return !events_.empty(); }

  // Keys that their former owner is still using. Requests for them wait, or without `wait` read the value anew each time.
  // Replaces the former list. Those that are no longer in it are read again.
  void set_in_use_elsewhere(std::vector<std::string> keys, bool wait, Now);
  // Another member may change the key. What has been read so far, or is being read, does not count for later requests.
  void doubt(std::string_view key);

  [[nodiscard]] bool has_waiting(std::string_view key) const;  // requests wait for the key
  // The request that others for the key wait for, by its ticket; 0: there is none, or more than one.
  [[nodiscard]] std::uint64_t holder(std::string_view key) const;

  // --- what it is
  [[nodiscard]] bool cannot_read(Instant now) const { return read_failed_ || is_late(reading_since_, now); }
  [[nodiscard]] bool cannot_write(Instant now) const {
    return writes_fail_since_ != never || is_late(writing_since_, now);
  }
  // Written::cause while the key's row is locked; otherwise empty.
  [[nodiscard]] std::string lock_cause(std::string_view key) const;
  [[nodiscard]] std::size_t size() const { return entries_.size(); }
  [[nodiscard]] std::size_t bytes() const { return bytes_; }
  [[nodiscard]] std::size_t unstored() const;  // keys with changes that the store does not have yet
  // Keys that a request is using here, or whose changes are not stored yet, as far as `wanted` takes them.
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
  Entry *newest_ = nullptr, *oldest_ = nullptr;  // of those that are not in use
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
  Instant writes_fail_since_ = never;  // until one has worked
  std::vector<Event> events_;
  std::vector<std::unique_ptr<Traffic>> spare_;
};

}  // namespace ringside::state

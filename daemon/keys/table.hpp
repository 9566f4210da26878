// The table of key records (key.hpp), with their timer queue. Pure: no clock, threads or store. Each shard of
// key_service/key_service.hpp has one table.
//
// A record is in use while it has requests or store operations. After that its row is cached, and the least
// recently used rows are evicted. A record is resident while it has an attachment or a pending
// handover. A record that is neither in use, nor cached, nor resident is removed.
//
// An *access* is one request's use of a key. A *turn* is the right to have the app handle a request for the
// key, normally held by one request at a time. A *part* is the data that one feature keeps in a key's row. A
// *pin* keeps a key on one member, regardless of who owns it in the hash ring. An *adapter* implements
// another system's API on top of ringside. In a *handover*, a key's new owner waits until the former owner
// has *released* the key, meaning that it has stopped using it.
#pragma once

#include <boost/intrusive/list.hpp>
#include <boost/unordered/unordered_flat_set.hpp>
#include <functional>
#include <map>
#include <span>

#include "daemon/base/text_hash.hpp"
#include "daemon/keys/key.hpp"
#include "daemon/ownership/pin.hpp"

namespace ringside::keys {

class Table {
 public:
  // `store` must outlive the table. `seed` is for the random part of versions.
  Table(const Settings& settings, StoreStatus& store, std::uint64_t seed)
      : context_{settings, store, Rng(seed)} {}
  Table(const Table&) = delete;
  Table& operator=(const Table&) = delete;

  // Call before the first request, in the order in which the features apply their operations. The PartType must
  // stay valid for as long as the table is used.
  void add_part_type(PartType& type) { context_.part_types.push_back(&type); }

  // --- requests

  // Begins an access. If it can run at once, the snapshot is set to the key's state.
  [[nodiscard]] Begun begin(std::string_view key, Access, Now, StateSnapshot&);
  // Reports the app's response. `change` is null if the response leaves the value unchanged.
  [[nodiscard]] Committed commit(std::string_view key, AccessId, const Change*, Now);
  // Cancels an access at any stage. A change that was already passed to commit() is still stored.
  void end(std::string_view key, AccessId, Now);
  // Begins the access `successor`, which inherits the turn of a running access when that access ends. The
  // only thing that can be done with a successor is to end() it.
  void add_successor(std::string_view key, AccessId, AccessId successor);
  // Begins an access that gets a Settled event when a change is stored for which `is_awaited` returns true, or
  // when another member starts using the key. A watch doesn't keep the key's record in memory.
  using IsAwaited = std::function<bool(const Parts& before, const Parts& after)>;
  void watch(std::string key, IsAwaited is_awaited, AccessId id) {
    watches_.emplace(std::move(key), std::pair(std::move(is_awaited), id));
  }
  // Changes the transaction id of a running access.
  void set_transaction_id(std::string_view key, AccessId, std::uint64_t transaction_id);
  [[nodiscard]] bool has_events() const { return !context_.events.empty(); }
  [[nodiscard]] std::vector<Event> take_events() { return std::exchange(context_.events, {}); }
  // Records that the app has read the value by GET /v1/state, for the running accesses listed in `callers`.
  void note_read_by_api(std::string_view key, std::string_view callers);
  // Call when a running request reads a part of a later version than it began with. Its response then waits until that version is stored.
  void note_seen(std::string_view key, std::uint64_t transaction_id, Version);
  // Call when a running request has found that the store is ahead of what it saw. Its response is then treated
  // like a conflict, and the row is read again.
  void mark_stale(std::string_view key, std::uint64_t transaction_id);
  [[nodiscard]] bool was_read_by_api(std::string_view key,
                                     AccessId) const;  // as recorded by note_read_by_api()
  // Whether a change of the value by a call with these callers would get Committed::caller_is_stale.
  [[nodiscard]] bool has_outdated_caller(std::string_view key, std::string_view callers) const;
  [[nodiscard]] bool has_waiting(std::string_view key) const;  // requests or a new owner wait for the key
  // The transaction ids of the requests that must all end before a waiting request gets the key's turn. Empty
  // if it would be enough for any one of several requests to end (Settings::concurrency).
  [[nodiscard]] std::vector<std::uint64_t> turn_transaction_ids(std::string_view key) const;
  // Written::cause while the key's row is locked; otherwise empty.
  [[nodiscard]] std::string lock_cause(std::string_view key) const;

  // --- the store. Each server may have one batch of either reads or lookups in flight, plus one batch of
  // writes per Batch::writer. Each take_ function appends to a batch and returns the number of items added.
  // Results must be reported in the same order.

  [[nodiscard]] ServerSet servers_with_reads() const;  // includes lookups of stored responses
  [[nodiscard]] ServerSet servers_with_writes() const;
  // The keys are valid until read() or looked_up().
  std::size_t take_reads(std::vector<WantedRow>&, Instant now, ServerId = 0);
  std::size_t take_lookups(std::vector<WantedResponse>&, Instant now, ServerId = 0);
  std::size_t take_writes(Batch& batch, Instant now) {
    return context_.queue(batch.server).commits.take(batch, now);
  }
  // `unreadable` lists the keys that failed although the server works. Their results are ignored, and the
  // requests that wait for them are refused.
  void read(std::span<const Loaded>, Now, ServerId = 0, std::span<const std::string> unreadable = {});
  // Likewise. A null element means that no response is stored.
  void looked_up(std::span<const StoredResponsePtr>, Now, ServerId = 0,
                 std::span<const std::string> unreadable = {});
  // Reports the results of take_writes().
  void written(std::span<const Written>, Now, ServerId = 0, std::size_t writer = 0);
  // Call after take_lookups(). Returns a key of that batch whose stored responses are unknown, if any.
  // One call of listed() must follow, because requests with a new Idempotency-Key wait for it.
  [[nodiscard]] std::optional<Listing> take_listing(ServerId = 0);
  void listed(const Listing&, const std::optional<ResponseIds::Stored>&, Now);  // nullopt: the listing failed
  // After a failed batch, call reads_failed() or write_failed() on every table, even those not in the batch.
  // reads_failed() refuses the requests of the batch and those that are queued behind it. Their
  // cached rows are read again later, as after verify().
  void reads_failed(Now, ServerId = 0);
  void reads_are_late(Now, ServerId = 0);  // refuses the same requests, while the batch stays in flight
  // The batch's rows may or may not be stored; all are written again.
  void write_failed(Now, ServerId = 0, std::size_t writer = 0);
  // Call when the server may have lost changes. Its cached rows become stale, and are read again, a few with
  // each batch of reads.
  void verify(ServerId = 0);
  // Call after read() and written(). Returns the losses that they have revealed.
  [[nodiscard]] std::vector<Loss> take_losses() { return std::exchange(context_.losses, {}); }

  // --- other members

  // Calls Pins::use(). If the key is pinned to another member afterwards, the cached row becomes stale.
  void use_pin(std::string_view key, Instant now, const std::function<void(ownership::Pin&)>& use);
  [[nodiscard]] ownership::Pins& pins() { return pins_; }

  // --- handovers, at the new owner (table_handover.cpp)

  // The member at the address `former_owner` still uses the key. Its accesses and timers wait here until take_over().
  void await_release(std::string_view key, std::string former_owner);
  [[nodiscard]] std::string former_owner_of(std::string_view key) const;  // empty: no release is awaited
  void take_over(const ownership::Release&, Now);

  // --- handovers, at the former owner

  [[nodiscard]] bool is_in_use(std::string_view key) const;
  // Whether the turn is held by a request that is neither a read nor a delivery (a stored request that
  // ringside sends itself). Those two kinds are excluded because they can arrive for a new key even before an
  // app has announced it in a response (a learned key).
  [[nodiscard]] bool has_client_turn(std::string_view key) const;
  // Whether the request with this transaction id is running, and nothing is known to have happened that would
  // make all of its changes stale.
  [[nodiscard]] bool keeps_turn(std::string_view key, std::uint64_t transaction_id) const;
  // Whether one of these Access::callers is running for the key.
  [[nodiscard]] bool has_caller(std::string_view key, std::string_view callers) const;
  // Call when the key has moved to another member. A Release is produced once the key is no longer in use.
  void hand_over(Key&, Instant now, Lane = Lane::moved);
  void release_if_unused(const Key&);  // completes hand_over() if the key is no longer in use
  [[nodiscard]] bool has_releases() const { return !releases_.empty(); }
  [[nodiscard]] std::vector<ownership::Release> take_releases() { return std::exchange(releases_, {}); }

  // --- timers

  // When the earliest timer of this lane (class of timers) is due.
  [[nodiscard]] Instant next_due(Lane lane) const {
    return std::min(timers_.of(lane).next(), lane == Lane::memory ? pins_.next_due() : never);
  }
  // Fires the lane's earliest timer if it is due. Returns the request to send to the app, if there is one.
  [[nodiscard]] std::optional<FiredTimer> fire(Lane, Now);
  [[nodiscard]] TimerQueue& timers() { return timers_; }

  // --- features and adapters

  [[nodiscard]] Key* find(std::string_view key) const;  // null: there is no record
  // Finds or creates the record. A new record must get an attachment at once, or it would never be removed.
  [[nodiscard]] Key& record(std::string_view key);
  // Calls `use` with the key's record, which has a KeyActivity during the call.
  void use(std::string_view key, const std::function<void(Key&)>& use);
  void end_hold(std::string_view key);  // ends post-commit work that has delayed the key's release
  // The key must not have an attachment of this type yet.
  template <class T>
  T& attach(Key& key, std::unique_ptr<T> attachment) {
    return static_cast<T&>(attach(key, type_tag<T>, std::move(attachment)));
  }
  void detach(Key&, const Attachment&);  // destroys the attachment, and possibly the record

  // --- many keys

  // Visits the first `count` records of a list, and moves them to its end. A full scan can thus be split into
  // calls whose counts add up to size(), and misses no remaining record. `visit` may remove its own record.
  enum class List : std::uint8_t { in_use, resident };
  [[nodiscard]] std::size_t size(List list) const {
    return list == List::in_use ? in_use_.size() : resident_.size();
  }
  void scan(List, std::size_t count, const std::function<void(Key&)>& visit);

  void note_served(std::string_view key);  // records that this node's app has served the key
  // Appends the keys marked by note_served(), newest first, up to `bytes`. Returns false if any are missing.
  [[nodiscard]] bool list_served(std::vector<std::string>& keys, std::size_t bytes) const;

  struct Counts {
    std::size_t keys = 0, bytes = 0;  // totals of the records that are in use or cached
    std::size_t unstored = 0;         // keys with changes that the store does not have yet
    // Keys pinned to this node; those plus the pins that it tracks as their owner; and the pins that it has
    // assigned to other members without confirmation so far.
    std::size_t held = 0, placed = 0, granted = 0;

    friend bool operator==(const Counts&, const Counts&) = default;
  };
  [[nodiscard]] Counts counts() const;

 private:
  // An entry keeps its key's hash, so that `records_` can grow without reading the records. Reading 15,000
  // records would take a millisecond, under the shard's lock.
  struct RecordEntry {
    std::size_t hash;
    std::unique_ptr<Key> key;
  };
  struct HashAndEqualByName : TextHash {
    using TextHash::operator();
    std::size_t operator()(const RecordEntry& entry) const { return entry.hash; }
    bool operator()(const RecordEntry& a, const RecordEntry& b) const { return a.key == b.key; }
    bool operator()(std::string_view name, const RecordEntry& entry) const { return name == entry.key->name; }
  };
  struct AwaitedRelease {
    std::string former_owner;
    bool needs_fence = false;  // an earlier release required a version increment, which isn't stored yet
  };
  template <auto hook>
  using KeyList =
      boost::intrusive::list<Key,
                             boost::intrusive::member_hook<Key, boost::intrusive::list_member_hook<>, hook>>;

  Key& begin_use(std::string_view name);  // finds or creates the record, and marks it as in use
  [[nodiscard]] const KeyActivity& activity_of(std::string_view name) const;
  // Decides what happens to a handoff request, which is one for a key that has moved away but isn't released
  // yet. Returns nullopt if it may begin like any other access.
  [[nodiscard]] std::optional<Begun> admit_handoff(std::string_view name, const Access&);
  void finish_use(Key&);  // updates the byte count, and moves an idle key to the cache
  void evict(Key&);
  void update_residence(Key&);  // call when Key::is_resident() may have changed
  Attachment& attach(Key&, TypeTag, std::unique_ptr<Attachment>);
  void prepare_conditions(Key&, Now);  // starts whatever the key's accesses await besides their turn
  void end_watches(std::string_view key, const Parts* before = nullptr, const Parts& after = {});
  void end_lookups(ServerQueue&, Now);

  KeyContext context_;
  TimerQueue timers_;
  boost::unordered_flat_set<RecordEntry, HashAndEqualByName, HashAndEqualByName> records_;
  KeyList<&Key::use_hook> in_use_, cached_;  // `cached_`: the least recently used first
  KeyList<&Key::residence_hook> resident_;
  std::map<const Key*, AwaitedRelease> awaited_releases_;
  // Keys to release, each with the handoff requests that are waiting for the release.
  std::map<const Key*, std::vector<std::pair<AccessId, Traffic>>> keys_to_release_;
  std::vector<ownership::Release> releases_;
  // Maps a key to the arguments of watch().
  std::multimap<std::string, std::pair<IsAwaited, AccessId>, std::less<>> watches_;
  ownership::Pins pins_;
  std::vector<std::unique_ptr<KeyActivity>> spare_activities_;  // idle objects, kept for reuse
  std::size_t bytes_ = 0;
  bool has_evicted_served_key_ = false;
};

}  // namespace ringside::keys

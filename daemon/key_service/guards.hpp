// RAII guards through which a worker's requests use keys. Destroying a guard releases it, so a request can't
// leak its turn, its place in a queue or its use of a pin. Everything here is confined to one worker's
// thread.
//
// A *turn* is the right to have the app handle a request for the key, normally held by one request at a time.
// A *pin* keeps a key on one member, regardless of who owns it in the hash ring.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>

#include "daemon/key_service/key_service.hpp"
#include "daemon/net/write_batch.hpp"
#include "daemon/ring/ownership_history.hpp"

namespace ringside::keys {

class AccessGuard;

// Tracks the access guards of one worker. Wakeups caused by acquire() and commit() are deferred to the end of
// the event loop iteration.
class AccessGuards final : net::Flushable {
 public:
  AccessGuards(net::WriteBatch&, KeyService&, std::size_t worker);

  // Call with the `ownership` and `cache_valid_since` of each new api::View (snapshot of the cluster).
  // Together they decide which cached rows are valid.
  void set_ownership(ring::OwnershipHistoryPtr ownership, std::int64_t cache_valid_since) {
    ownership_ = std::move(ownership);
    cache_valid_since_ = cache_valid_since;
  }
  void ring_changed();  // notifies the waiting guards, oldest first
  // Issues the ids by which retries of this worker's API calls are deduplicated. A slot carries one call at a
  // time.
  [[nodiscard]] CallSlots& call_slots() { return call_slots_; }

 private:
  friend class AccessGuard;
  friend class TransactionGuard;

  void in_shard(std::size_t shard, const auto& use);  // locks the shard; defers wakeups to flush()
  void flush() override;  // sends the deferred wakeups at the end of the event loop iteration
  void dispatch_events(std::vector<Event>);  // passes each event to the guard that waits for it

  net::WriteBatch& batch_;
  KeyService& service_;
  std::size_t worker_;
  Wakeups wakeups_;
  std::uint64_t last_access_number_ = 0;  // the sequence number of the latest AccessId
  ring::OwnershipHistoryPtr ownership_ = std::make_shared<const ring::OwnershipHistory>();
  std::int64_t cache_valid_since_ = 0;
  boost::unordered_flat_map<std::uint64_t, AccessGuard*> waiting_;  // by AccessId
  CallSlots call_slots_;
};

// Holds one access to a key at a time (keys/access.hpp). An access covers waiting for the turn, the turn
// itself, and the commit.
class AccessGuard {
 public:
  // Receives the result if acquire() or commit() returns `waits`. It is never called from inside an
  // AccessGuard method.
  class Listener {
   public:
    virtual void on_granted(StateSnapshot&&) = 0;  // the request may run now
    virtual void on_store_unavailable() = 0;       // the request cannot run; the access has ended
    virtual void on_settled(const Settled&) = 0;   // the commit's result; the access has ended
    virtual void on_moved() {}  // the key was released to its new owner; the access has ended
    // The ring changed while the guard was waiting. `has_new_ownership` is true if this member has gained or
    // lost the key.
    virtual void on_ring_change(bool /*has_new_ownership*/) {}

   protected:
    ~Listener() = default;
  };

  AccessGuard(AccessGuards& all, Listener& listener) : all_(all), listener_(listener) {}
  ~AccessGuard() { release(); }
  AccessGuard(const AccessGuard&) = delete;
  AccessGuard& operator=(const AccessGuard&) = delete;

  // Begins an access, which requires that none is active. Fills in `access.id` and `access.ownership`. With
  // `reread`, the row is read from the store even if it is cached. If this returns Begun::runs, `snapshot` is
  // set to the key's state.
  [[nodiscard]] Begun acquire(std::string_view key, Access access, bool reread, StateSnapshot& snapshot);
  // Begins an access that inherits the turn of `running` when that guard commits, and keeps it until
  // release().
  void inherit(const AccessGuard& running);
  void watch(std::string_view key, Table::IsAwaited);  // begins an access that waits for a matching change
  void set_transaction_id(std::uint64_t);  // replaces Access::transaction_id while the request runs
  // Ends the turn. `change` is null if the value stays as it is.
  [[nodiscard]] Committed commit(const Change* change);
  void release();  // ends the access, if there is one. A committed change is still stored

  [[nodiscard]] bool is_active() const { return access_.value != 0; }
  // Whether the app has read the value by GET /v1/state while serving this request (Table::note_read_by_api()).
  [[nodiscard]] bool was_read_by_api() const;
  [[nodiscard]] bool has_waiting() const;  // other requests wait for the key

 private:
  friend class AccessGuards;

  AccessGuards& all_;  // the state shared by this worker's guards
  Listener& listener_;
  AccessId access_{};
  std::string key_;
  std::size_t shard_ = 0;
  // Since when this member had owned the key, as of acquire(). 0 if it wasn't the owner.
  std::int64_t owned_since_ = 0;
};

// Registers a request's transaction, so that the app's API calls can find it from any worker
// (keys/transaction.hpp).
class TransactionGuard {
 public:
  explicit TransactionGuard(AccessGuards& all) : all_(all) {}
  ~TransactionGuard() { release(); }
  TransactionGuard(const TransactionGuard&) = delete;
  TransactionGuard& operator=(const TransactionGuard&) = delete;

  [[nodiscard]] std::uint64_t new_transaction_id();
  // Opens the transaction, aborting any earlier one of this guard.
  void open(std::uint64_t transaction_id, std::string_view key, const StateSnapshot&, Transaction::Terms);
  [[nodiscard]] bool is_active() const { return transaction_id_ != 0; }
  void put_first(Operations);  // inserts operations before those that the turn has so far
  // Whether the turn can't commit, and has been refused a change for lack of room (Transaction::lacks_room).
  // `has_failed` means that the response or its effects have failed.
  [[nodiscard]] bool fails_for_lack_of_room(bool has_failed);
  // The next five have no effect unless is_active().
  // seal() returns the change that the app's calls have made so far. Later calls wait for the commit.
  [[nodiscard]] std::optional<Change> seal();
  [[nodiscard]] Operations take_preconditions();  // call after seal()
  // Call after seal(). If true, the change is incomplete and must not be committed.
  [[nodiscard]] bool has_unfinished_calls() const { return transaction_.unfinished_calls > 0; }
  void confirm();  // call once the commit is stored
  void release();  // aborts the transaction unless it is confirmed

 private:
  auto with_transactions(const auto& use) { return all_.service_.with_transactions(all_.worker_, use); }

  AccessGuards& all_;  // the state shared by this worker's guards
  std::uint64_t transaction_id_ = 0;
  Transaction transaction_;  // guarded by the transaction table's lock while is_active()
};

// Keeps a key pinned to this member while the app handles a request for it (ownership/pin.hpp).
class PinGuard {
 public:
  explicit PinGuard(KeyService& service) : service_(service) {}
  ~PinGuard() { release(); }
  PinGuard(const PinGuard&) = delete;
  PinGuard& operator=(const PinGuard&) = delete;

  // Calls Pin::enter() on the key's pin if `may_enter` agrees, and returns whether it did. Both happen under
  // one lock, so that two workers can't pin a new key to different members.
  bool acquire(std::string_view key, ownership::PinUse,
               const std::function<bool(ownership::Pin&)>& may_enter);
  // The next three functions record the request's outcome, and must be called before release(). The default
  // outcome is refused. A new pin is provisional: it is only kept if the request was accepted, and then lasts
  // until it has been unused for `idle`. A request that got no response still restarts the idle timer of an
  // existing pin, because the app may have served it. All three do nothing after accept(), or for a request
  // that doesn't renew the pin (PinUse::visit).
  void accept(Millis idle);
  void await_response() { set_idle_timeout(Millis::zero()); }
  void refuse() { set_idle_timeout(std::nullopt); }
  void release();
  [[nodiscard]] std::optional<ownership::PinUse> use() const { return pin_use_; }  // nullopt: not acquired

 private:
  void set_idle_timeout(std::optional<Millis> idle) {
    if (pin_use_ && pin_use_ != ownership::PinUse::visit && !is_accepted_) idle_timeout_ = idle;
  }

  KeyService& service_;
  std::optional<ownership::PinUse> pin_use_;
  std::optional<Millis> idle_timeout_;  // for Pin::leave()
  bool is_accepted_ = false;
  bool was_provisional_ = false;  // whether the pin was provisional at acquire()
  std::string key_;
};

}  // namespace ringside::keys

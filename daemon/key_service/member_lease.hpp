// A thread-safe wrapper around this member's ownership::LeaseArbiter, which manages its lease in the store:
// - The control thread feeds it the gossip view.
// - The maintenance thread of server 0 runs its rounds, each of which renews the lease and may read the other
//   members' leases.
// - Workers ask whether they may trust the cache, and writers ask whether they may confirm a change.
//
// The lease is a row that the member must keep renewing, so that others can tell whether it still serves
// keys. Server 0 is the store's main database server. Until open() is called, everything is permitted.
#pragma once

#include <atomic>
#include <condition_variable>
#include <functional>
#include <mutex>

#include "daemon/keys/servers.hpp"
#include "daemon/ownership/admission.hpp"
#include "daemon/ownership/lease_arbiter.hpp"
#include "daemon/ring/slice.hpp"

namespace ringside::store {
class Store;
struct Failure;
}  // namespace ringside::store

namespace ringside::keys {

class MemberLease {
 public:
  // --- the control thread

  // `on_rows_read` is called on any thread after a round that read the other members' rows. It must not call
  // this object. If there is an `admission`, its rounds run until the member has joined.
  void open(std::string id, std::function<void()> on_rows_read,
            std::optional<ownership::Admission> admission = {});
  void mute();  // stops further calls of `on_rows_read`
  // Calls the function with the arbiter, under the lock.
  void use(const std::function<void(ownership::LeaseArbiter&)>&);
  void on_gossip(Instant now, const ownership::GossipView&);  // tells the arbiter and the admission
  [[nodiscard]] ownership::Admission::Verdict admission();    // requires that open() was given one
  void on_refusal(const std::string& address);                // tells the admission, which must exist

  // --- workers

  // Rows that were cached in a different epoch are invalid. nullopt means that no cached row may be trusted.
  [[nodiscard]] std::optional<std::int64_t> cache_epoch(Instant now) const {
    return now < trusts_until_.load() ? std::optional(epoch_.load()) : std::nullopt;
  }

  // False if other members may have taken over this member's keys without it knowing, for example after a
  // process pause.
  [[nodiscard]] bool is_valid(ServerId server) {
    const std::lock_guard lock(mutex_);
    return may_confirm(server);
  }

  // --- the store's threads

  // Sets the callback that runs when next_round() moves earlier. Call before open().
  void on_sooner(std::function<void()> callback) { on_earlier_round_ = std::move(callback); }
  [[nodiscard]] Instant next_round() const { return is_in_round_ ? never : next_round_.load(); }
  // Runs a round if one is due and no other is in progress.
  [[nodiscard]] std::optional<store::Failure> renew(store::Store&);
  void on_store_down();
  void close();                // call once no more responses will be sent
  void resign(store::Store&);  // removes this member's row; call after its last write

  // Both wait until changes may be confirmed, for at most limits::member_lease_max_wait. await_before_write()
  // returns early if the store is failing, so that the write itself reports the failure. `while_waiting` is
  // called as often as a round can become due, because the waiting thread may be the only one that can run
  // the round.
  void await_before_write(ServerId, const std::function<void()>& while_waiting);
  // Returns false if changes still may not be confirmed.
  [[nodiscard]] bool await_confirmation(ServerId, const std::function<void()>& while_waiting);

 private:
  void publish_permit();  // copies the arbiter's decisions to the fields that other threads read
  bool wait_until_true(const auto& is_done, const std::function<void()>& while_waiting);  // false: timed out
  [[nodiscard]] bool may_confirm(ServerId) const;  // whether clients may be told that changes are stored

  std::atomic<Instant> trusts_until_ = never, next_round_ = never;
  std::atomic<std::int64_t> epoch_ = 0;
  std::atomic<bool> is_in_round_ = false;
  std::function<void()> on_earlier_round_;  // the callback of on_sooner()

  std::mutex mutex_;  // guards the rest
  std::condition_variable changed_;
  std::optional<ownership::LeaseArbiter> arbiter_;
  std::optional<ownership::Admission> admission_;
  ownership::LeaseArbiter::Permit permit_;
  std::function<void()> on_rows_read_;
  bool is_open_ = false;
};

}  // namespace ringside::keys

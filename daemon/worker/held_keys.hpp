// Keys of routes with `stay: true` (decisions/0067): a key stays at the member whose app serves it, its
// holder, until it has been unused for limits::stay_idle. The holder is often not the key's owner in the
// ring.
//
// All workers share one table, so a key that one worker serves is in use for all. A mutex guards the table.
// Visits do not lock it until the first key has been held.
//
// A visit is a request for a key with state that arrives by any other path: an alarm, a /v1/state call, or a
// request on another route. It also goes to the holder, but neither begins a stay nor resets its idle time.
#pragma once

#include <atomic>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/api/held_keys.hpp"
#include "daemon/base/text_hash.hpp"
#include "daemon/base/time.hpp"

namespace ringside::worker {

class HeldKeys {
 public:
  struct Holder {
    bool here = false;     // this node's app holds the key
    std::string member{};  // the other member that holds it; empty: none is known
  };
  // Returns the holder of the key, and records a use of the key.
  [[nodiscard]] Holder find(std::string_view key, Instant now);
  // Like find(), but for a visit: it does not record a use.
  [[nodiscard]] Holder peek(std::string_view key, Instant now) const;
  [[nodiscard]] bool is_elsewhere(std::string_view key, Instant now) const {
    return !peek(key, now).member.empty();
  }
  // Returns false if no key has ever been held, as far as this node knows. Takes no lock.
  [[nodiscard]] bool was_used() const { return was_used_.load(std::memory_order_acquire); }

  // Record that a request for the key enters or leaves this node's app. Each enter() needs one leave().
  void enter(std::string_view key, Instant now);
  void leave(std::string_view key, Instant now);

  // A stay does not end during a visit, because the owner would read the state before the visit changes it.
  // Returns false if the key is not held here; end_visit() must not be called then.
  [[nodiscard]] bool begin_visit(std::string_view key, Instant now);
  void end_visit(std::string_view key);

  // Records `member` as the holder: a response came from it, although the ring names another owner.
  void learn(std::string_view key, std::string_view member, Instant now);
  // Called when the presumed holder, which may be this node, no longer serves the key.
  void forget(std::string_view key);

  // Replaces the other members' previous claims to keys that this node owns. Among several claims to a key,
  // this node's wins unless the other member outranks it; otherwise the first claim wins.
  // Returns the losing claims. `member` is empty for this node's.
  [[nodiscard]] std::vector<api::HeldBy> replace_told(const std::vector<api::HeldBy>&, Instant now);
  // Drops this node's losing claims. Requests that are open here still end with leave() or end_visit().
  void give_up(const std::vector<std::string>& keys);

  // Returns the keys that this node's app holds and that `wanted` accepts.
  [[nodiscard]] std::vector<std::string> held_here(Instant now,
                                                   const std::function<bool(std::string_view)>& wanted) const;

  [[nodiscard]] std::size_t size() const;  // number of entries, including expired ones

 private:
  struct Entry {
    std::string member{};    // empty: this node's app
    std::uint32_t open = 0;  // requests at this node's app, including visits
    bool told = false;       // reported by the member itself; valid until all members are asked again
    bool given_up = false;   // the entry only tracks `open`, until the next enter()
    Instant used{};
  };
  [[nodiscard]] static bool is_current(const Entry&, Instant now);
  void sweep(Instant now);
  Entry& entry(std::string_view key, Instant now);

  std::atomic<bool> was_used_ = false;
  mutable std::mutex mutex_;
  boost::unordered_flat_map<std::string, Entry, TextHash, std::equal_to<>> keys_;
  std::size_t sweep_at_ = 1024;  // expired entries are removed when the table reaches this size
};

}  // namespace ringside::worker

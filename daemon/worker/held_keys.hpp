// Keys of routes with `stay: true` (decisions/0067): a key stays at the member whose app serves it, its
// holder, until it has been unused for limits::stay_idle. The holder is often not the key's owner in the
// ring.
//
// All workers share one table: a key that one of them serves is in use for all. A mutex guards it.
// Nobody takes it for a visit until a first key has stayed.
//
// A visit is a request for a key with state that has not come by such a route: an alarm, a call of /v1/state, or a
// request of another route. It goes to the holder, too. It neither begins a stay nor restarts its idle time.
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
    bool here = false;     // this node's app
    std::string member{};  // or this other member; empty: none is known
  };
  // Counts as a use of the key.
  [[nodiscard]] Holder find(std::string_view key, Instant now);
  // The same for a visit. It does not count as a use.
  [[nodiscard]] Holder peek(std::string_view key, Instant now) const;
  [[nodiscard]] bool is_elsewhere(std::string_view key, Instant now) const {
    return !peek(key, now).member.empty();
  }
  // False: no key has ever stayed, as far as this node knows. Takes no lock.
  [[nodiscard]] bool was_used() const { return was_used_.load(std::memory_order_acquire); }

  // A request for the key is at this node's app, and has left it. Each enter() is followed by a leave().
  void enter(std::string_view key, Instant now);
  void leave(std::string_view key, Instant now);

  // A stay does not end during a visit, because the owner would read the state before the visit has changed it.
  // False: the key is not held here, and no end_visit() follows.
  [[nodiscard]] bool begin_visit(std::string_view key, Instant now);
  void end_visit(std::string_view key);

  // A response came from that member, though the ring names another one.
  void learn(std::string_view key, std::string_view member, Instant now);
  // The member that was taken for the holder, or this one, does not serve the key any more.
  void forget(std::string_view key);

  // The keys that this node owns and other members hold, as they all have said. Replaces what they said before.
  // Of several claims to a key, this node's wins unless the other outranks it, and then the first one.
  // Returns the claims that have lost. `member` is empty for this node's.
  [[nodiscard]] std::vector<api::HeldBy> replace_told(const std::vector<api::HeldBy>&, Instant now);
  // This node's claim has lost. Requests that are open here still end with leave() or end_visit().
  void give_up(const std::vector<std::string>& keys);

  // The keys that this node's app holds, as far as `wanted` takes them.
  [[nodiscard]] std::vector<std::string> held_here(Instant now,
                                                   const std::function<bool(std::string_view)>& wanted) const;

  [[nodiscard]] std::size_t size() const;  // entries, also those that are over

 private:
  struct Entry {
    std::string member{};    // empty: this node's app
    std::uint32_t open = 0;  // requests at this node's app, also visits
    bool told = false;       // by the member itself: holds until all are asked again
    bool given_up = false;   // it only counts `open`, until the next enter()
    Instant used{};
  };
  [[nodiscard]] static bool is_current(const Entry&, Instant now);
  void sweep(Instant now);
  Entry& entry(std::string_view key, Instant now);

  std::atomic<bool> was_used_ = false;
  mutable std::mutex mutex_;
  boost::unordered_flat_map<std::string, Entry, TextHash, std::equal_to<>> keys_;
  std::size_t sweep_at_ = 1024;  // entries, after which those that are over are removed
};

}  // namespace ringside::worker

// Detects requests that wait for each other's keys. Pure: no clock, I/O or threads.
//
// An app that handles a request for one key may call another key, and that call waits for its turn. The
// call's wait paths propagate to the node of its caller, and from there to the calls that wait for the
// caller. A call whose path reaches one of its own callers is deadlocked. (Chandy, Misra, Haas: Distributed
// Deadlock Detection, 1983, where probes travel in the other direction.)
//
// A *turn* is the right to have the app handle a request for the key, normally held by one request at a time.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace ringside::keys {

// States that the request with `transaction_id` (Access::transaction_id) has the turn of `key`.
struct Hold {
  std::uint64_t transaction_id = 0;
  std::string key;
  friend bool operator==(const Hold&, const Hold&) = default;
};
// A chain of requests, each of which waits for the next one.
using WaitPath = std::vector<Hold>;
using WaitPaths = std::vector<WaitPath>;

// Records what the calls made by this member's requests are waiting for.
class CallWaits {
 public:
  // Sets the current wait paths of a call made by the request `caller`. Empty `paths`: the call no longer
  // waits. `call` identifies the call. It may be an address, so no order depends on it.
  void set(std::uint64_t caller, std::uint64_t call, WaitPaths paths);
  // The wait paths of all calls made by the request with this transaction id, starting with the call that has
  // waited longest.
  [[nodiscard]] WaitPaths of(std::uint64_t transaction_id) const;
  // The wait paths of a call that is queued behind all these holds. Each path begins with one of them.
  [[nodiscard]] WaitPaths from(std::span<const Hold>) const;

 private:
  struct WaitingCall {
    std::uint64_t call;
    WaitPaths paths;
  };
  std::multimap<std::uint64_t, WaitingCall> waits_;  // by caller
};

// The result of find_deadlock().
struct Deadlock {
  // Each key waits for the next one, and the last for the first. Empty: no deadlock.
  std::vector<std::string> keys{};
  bool is_victim = false;  // this call must be refused, so that the others can continue
};
// Checks whether a call that is waiting for `paths` is deadlocked. `callers` holds the transaction ids from
// its Ringside-Call-Chain.
[[nodiscard]] Deadlock find_deadlock(const WaitPaths& paths, std::string_view callers);

}  // namespace ringside::keys

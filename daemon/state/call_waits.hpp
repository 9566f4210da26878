// Finds requests that wait for each other's keys: a value, without clock or thread.
//
// An app that handles a request for one key calls another key, and the call waits for its turn. What such a call waits for
// travels back to the node of its caller, and from there to the calls that wait for the caller. So a path of waits grows
// until it meets a caller of its own call: that is a deadlock. (Chandy, Misra, Haas: Distributed Deadlock Detection,
// 1983, where probes travel in the other direction.)
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace ringside::state {

// The request with this ticket (state::Access) has the turn of the key.
struct Hold {
  std::uint64_t ticket = 0;
  std::string key;
  friend bool operator==(const Hold&, const Hold&) = default;
};
// Each waits for the next one.
using WaitPath = std::vector<Hold>;
using WaitPaths = std::vector<WaitPath>;

class CallWaits {
 public:
  // What a call of the request `caller` waits for at present; none: it does not wait any more. `call` is a number of its
  // own.
  void set(std::uint64_t caller, std::uint64_t call, WaitPaths paths);
  // What the calls of this request wait for.
  [[nodiscard]] WaitPaths of(std::uint64_t ticket) const;
  // All that a call waits for that waits for this one.
  [[nodiscard]] WaitPaths from(const Hold&) const;

 private:
  std::map<std::pair<std::uint64_t, std::uint64_t>, WaitPaths> waits_;  // by caller and call
};

// A call with these callers (the tickets of Ringside-Call-Chain) waits for `paths`.
struct Deadlock {
  // Each waits for the next one, and the last one for the first. Empty: there is none.
  std::vector<std::string> keys{};
  bool is_victim = false;  // this call is the one that is to be refused, so that the others go on
};
[[nodiscard]] Deadlock find_deadlock(const WaitPaths& paths, std::string_view callers);

}  // namespace ringside::state

// Per-key activity on the members that serve the keys: which keys are slowest, and the in-flight requests and
// recent turns of a single key (GET /v1/keys/{key}).
//
// A turn is the exclusive right to handle a request for a key.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "daemon/obs/recent_turns.hpp"
#include "daemon/obs/slow_keys.hpp"

namespace ringside::api {

// Statistics of a key's recent and in-flight requests on this member.
struct KeyLoad {
  std::uint64_t bytes = 0;  // length of the whole key; 0 for requests without a key
  obs::KeyTimes times{};    // includes the time so far of requests still in flight
  // Requests in flight. `waiting` counts those that have not reached the app yet, and `running` those that
  // are at the app or being committed.
  std::uint64_t waiting = 0, running = 0;
};
// Indexed by the key's hash and its first limits::hot_key_bytes bytes.
using KeyLoads = std::map<std::pair<std::uint32_t, std::string>, KeyLoad>;

// A request that is still in flight.
struct OpenRequest {
  std::string id, method;
  std::string path;  // Truncated to limits::span_text_bytes. Omits the query, which may contain a secret.
  obs::Step step;    // the stage of processing that the request is in
  Duration age, in_step;  // time since the request arrived, and since it entered `step`
};

// A query about one key. It is passed from worker to worker, and each adds what it knows.
struct KeyInquiry {
  std::string key;  // empty: the query is for the newest failed turns of all keys
  // The key is bound to this member, as an active actor or because a route with `pin` keeps it here.
  bool is_held = false;
  std::vector<OpenRequest> requests{};  // up to limits::key_requests_shown oldest per worker
  std::vector<obs::RecentTurn> turns{};
  std::vector<obs::FailedTurns> failed_turns{};
  // The same moment on the steady and the wall clock, used to convert the turns' times to timestamps.
  std::pair<Instant, WallTime> clocks{};
  bool has_details = false;  // the caller may see the turns' obs::TurnDetails
};

}  // namespace ringside::api

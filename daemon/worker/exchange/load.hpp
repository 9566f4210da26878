// One worker's request statistics: the number of requests per owner, the most requested keys and the slowest
// keys. GET /v1/stats sums them over all workers. This code runs for every request, so it allocates only when
// it sees a new owner.
//
// A turn is the exclusive right to handle a request for a key. A view is a snapshot of the cluster's members
// and hash ring.
#pragma once

#include <boost/intrusive/list.hpp>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "daemon/api/stats.hpp"
#include "daemon/api/view.hpp"
#include "daemon/base/rng.hpp"
#include "daemon/base/text_hash.hpp"
#include "daemon/forward/hot_keys.hpp"

namespace ringside::worker {

class HttpExchange;

// How long one request has spent in each step so far. Maintained by TimingStage (stages/timing.hpp).
struct TimedRequest
    : boost::intrusive::list_base_hook<boost::intrusive::link_mode<boost::intrusive::auto_unlink>> {
  struct Spent {
    // Waiting for earlier requests for the key, waiting for the app, running in the app, and waiting for the
    // store.
    Duration turn{}, queue{}, app{}, commit{};

    // Returns the total for a step. is_measured() must be true for that step.
    [[nodiscard]] Duration& of(obs::Step measured) {
      return measured == obs::Step::turn     ? turn
             : measured == obs::Step::queue  ? queue
             : measured == obs::Step::commit ? commit
                                             : app;
    }
    [[nodiscard]] obs::KeyTimes times() const { return obs::KeyTimes::of_request(turn + queue, app, commit); }
  };

  explicit TimedRequest(HttpExchange& timed) : exchange(timed) {}

  // Whether the time in this step is added to `spent`.
  [[nodiscard]] bool is_measured(obs::Step which) const {
    return which >= obs::Step::turn && (which != obs::Step::response || awaits_counting);
  }
  [[nodiscard]] std::string_view key() const;  // empty if the request has no key
  [[nodiscard]] std::uint32_t key_hash() const;

  HttpExchange& exchange;
  obs::Step step = obs::Step::routing;
  // True until the request has been added to its key's statistics. Always false for long polls and event
  // streams.
  bool awaits_counting = false;
  bool is_key_erased = false;  // since the request arrived, so its turn must leave no details behind
  Instant since{};             // when `step` began; only set if this step or the previous one is_measured()
  Spent spent{};               // time spent in earlier steps
};

struct Load {
  explicit Load(std::uint64_t seed) : rng(seed) {}

  // Counts one attempt for the member at `address`. `key` is empty if the request has no key.
  // Keys are sampled at random, because a fixed interval would always miss some keys of a periodic pattern.
  void count(std::string_view address, std::string_view key);
  // Drops the counters of addresses that are no longer members.
  void forget_departed_members(const api::View&);
  // Also covers the requests in flight, such as the one whose handler is erasing its own key.
  void erase_turn_details(const obs::ErasedKeys&);
  // Adds this worker's statistics to `sum`.
  void add_to(api::Stats& sum, Instant now) const;

  // The number of attempts, by member address.
  boost::unordered_flat_map<std::string, std::uint64_t, TextHash, std::equal_to<>> owners;
  forward::HotKeys keys;  // the most requested keys
  obs::SlowKeys slow_keys;
  obs::RecentTurns recent_turns;  // the latest requests of each key, for `ringside inspect`
  // The requests that this node's app is serving or that are waiting for it, oldest first.
  boost::intrusive::list<TimedRequest, boost::intrusive::constant_time_size<false>> at_app;
  Rng rng;
};

}  // namespace ringside::worker

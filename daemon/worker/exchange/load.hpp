// One worker's request statistics: the count for each owner, the most requested keys and the slowest. GET /v1/stats sums
// them over all workers. This code runs for every request, so it allocates only when it sees a new owner.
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

// The times of one request so far. TimingStage (stages/timing.hpp) keeps them.
struct TimedRequest
    : boost::intrusive::list_base_hook<boost::intrusive::link_mode<boost::intrusive::auto_unlink>> {
  struct Spent {
    Duration turn{}, queue{}, app{}, commit{};

    // For a step that is_measured().
    [[nodiscard]] Duration& of(obs::Step measured) {
      return measured == obs::Step::turn     ? turn
             : measured == obs::Step::queue  ? queue
             : measured == obs::Step::commit ? commit
                                             : app;
    }
    [[nodiscard]] obs::KeyTimes times() const { return obs::KeyTimes::of_request(turn + queue, app, commit); }
  };

  explicit TimedRequest(HttpExchange& timed) : exchange(timed) {}

  [[nodiscard]] bool is_measured(obs::Step which) const {
    return which >= obs::Step::turn && (which != obs::Step::response || counts);
  }
  [[nodiscard]] std::string_view key() const;  // empty: the request names none
  [[nodiscard]] std::uint32_t key_hash() const;

  HttpExchange& exchange;
  obs::Step step = obs::Step::routing;
  bool counts =
      false;        // the request is still to be counted for its key; long polls and event streams never are
  Instant since{};  // when `step` began, if that step or the one before is_measured()
  Spent spent{};    // in the steps before
};

struct Load {
  explicit Load(std::uint64_t seed) : rng(seed) {}

  // Counts one attempt for the member at `address`. `key` is empty if the request has no key.
  // Keys are sampled at random, because a fixed interval would always miss some keys of a periodic pattern.
  void count(std::string_view address, std::string_view key);
  void forget_absent(const api::View&);
  void add_to(api::Stats& sum, Instant now) const;

  boost::unordered_flat_map<std::string, std::uint64_t, TextHash, std::equal_to<>> owners;
  forward::HotKeys keys;
  obs::SlowKeys slow_keys;
  obs::RecentTurns recent_turns;
  // The requests that this node's app serves or is to serve, oldest first.
  boost::intrusive::list<TimedRequest, boost::intrusive::constant_time_size<false>> at_app;
  Rng rng;
};

}  // namespace ringside::worker

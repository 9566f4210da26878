// Joining a cluster through seeds (spec E.4), and the member lists that are fetched afterwards. This file
// decides which seeds to ask and when a join is complete; node_join.cpp sends the requests and merges the
// answers. Control thread only.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/rng.hpp"
#include "daemon/base/time.hpp"
#include "daemon/swim/node_types.hpp"

namespace ringside::swim {

struct Joining {                 // what the seeds have answered so far
  bool named_ourselves = false;  // one of the seeds is this node itself
  bool turned_away = false;      // a seed has rejected this node, and no seed has accepted it since
  std::string last_error;        // the latest failure of a seed: one sentence with the seed's address
};

// Seeds are asked in parallel groups, those on other hosts first, with a back-off between groups, until
// join_size of them have answered. Retries are unlimited. Unlike in Ringpop, the join also completes after a
// whole round in which at least one seed answered: one dead seed of two must not keep a member out.
class Joiner {
 public:
  explicit Joiner(const Config& config);

  // Starts the join, or replaces its seeds. This node's own address is skipped. During a join, an unchanged
  // list has no effect. With a changed list, all seeds count as untried, except those being asked right now.
  void set_seeds(Instant now, std::string_view self, std::span<const std::string> seeds);
  // Adds a peer that has called this node to the seeds, and ends the back-off. Ignored outside a back-off.
  void offer(Instant now, std::string_view self, std::string_view address, std::size_t seeds_max);
  // Ends the join early, when this node has got a member list in another way.
  void stop() { phase_ = Phase::idle; }
  [[nodiscard]] bool was_offered(std::string_view address) const;

  [[nodiscard]] bool active() const { return phase_ != Phase::idle; }
  [[nodiscard]] Instant next_deadline() const { return phase_ == Phase::waiting ? next_group_ : never; }
  std::vector<std::string> take_group(Rng& rng);  // call at next_deadline(); returns the seeds to ask now

  struct Step {
    std::optional<JoinRound> round;  // set if a round over the seeds has ended
    bool complete = false;
    int joined = 0;
  };
  // Records the result of a call to a seed. `error` is empty if the seed answered with its members.
  // `turned_away`: the seed is up and rejects this node.
  Step on_answer(Instant now, Rng& rng, std::string_view seed, std::string error, bool turned_away = false);
  // Removes a seed that has turned out to be this node itself under another address.
  Step on_own_address(Instant now, Rng& rng, std::string_view seed);

  [[nodiscard]] std::optional<Instant> began() const { return began_; }  // time of the first set_seeds()
  [[nodiscard]] int rounds() const { return rounds_; }                   // completed rounds
  [[nodiscard]] const Joining& results() const { return results_; }

 private:
  enum class Phase : std::uint8_t { idle, waiting, asking };
  enum class SeedState : std::uint8_t { untried, asked, joined, failed };
  struct Seed {
    std::string address;
    bool same_host;
    SeedState state = SeedState::untried;
    bool offered = false;
  };
  Step group_moved_on(Instant now, Rng& rng);
  void back_off(Instant now, Rng& rng);
  [[nodiscard]] int count(SeedState state) const;
  [[nodiscard]] int wanted() const;
  Seed* find(std::string_view address);

  int join_size_, parallelism_;
  Millis backoff_min_, backoff_max_;
  Phase phase_ = Phase::idle;
  std::optional<Instant> began_;
  int rounds_ = 0;
  std::vector<std::string> listed_;  // addresses given to set_seeds(), without duplicates and this node
  std::vector<Seed> seeds_;          // listed_ and the offered peers
  Instant next_group_ = never;
  Millis backoff_cap_{0};
  Joining results_;
};

// Schedules the fetches of whole member lists after a join (decision 0049); Ringpop has none. The list from
// the join soon becomes stale, and while many members start together, their pending changes prevent full
// syncs (spec D.3). The node fetches a few times: soon after the join and when its list has grown. Later it
// fetches while pinged members report another checksum. The fetched changes are not gossiped.
class CatchUp {
 public:
  CatchUp(bool enabled, Duration period) : enabled_(enabled), left_(enabled ? 8 : 0), period_(period) {}

  void start(Instant now) {  // call when the join is complete
    ends_at_ = now + 50 * period_;
    grew(now);
  }
  void grew(Instant now) {  // call when the list has got a new member
    calm_since_ = now;
    if (now < ends_at_ && left_ > 0) plan(now);
  }
  void differs(Instant now) {  // call when a peer reports a different checksum
    if (enabled_ && now < ends_at_ && now - calm_since_ >= 5 * period_) plan(now);
  }
  [[nodiscard]] Instant next_deadline() const { return next_; }
  void take() {  // call at next_deadline(), when a peer is asked for its list
    calm_since_ = next_;
    next_ = never;
    --left_;
  }

  std::string last_peer;  // the peer asked last; skipped next time, as verifying a member takes two peers

 private:
  void plan(Instant now) {
    if (next_ == never) next_ = now + Millis(300);
  }

  bool enabled_;
  int left_;  // how many more fetches grew() may schedule
  Duration period_;
  Instant ends_at_ = Instant::min();
  Instant calm_since_{};  // time of the last growth of the list or the last fetch
  Instant next_ = never;
};

}  // namespace ringside::swim

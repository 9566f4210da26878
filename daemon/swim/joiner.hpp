// Joining a cluster through seeds (spec E.4), and the member lists that are fetched afterwards. It decides
// whom to ask and when a join is complete; node_join.cpp sends the requests and merges the answers. Control
// thread only.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/rng.hpp"
#include "daemon/base/time.hpp"
#include "daemon/swim/node.hpp"

namespace ringside::swim {

// Seeds are asked in parallel groups, those on other hosts first, with a back-off between groups, until
// join_size of them have answered. It never gives up. Unlike Ringpop it is also content with a whole round in
// which at least one seed answered: one dead seed of two must not keep a member out.
class Joiner {
 public:
  explicit Joiner(const Config& config);

  // Starts, or continues with another list; our own address is skipped. While joining, the same list changes
  // nothing, and with another list only the calls under way are kept.
  void set_seeds(Instant now, std::string_view self, std::span<const std::string> seeds);
  // A peer has called us while we wait for the next round: it is alive, so ask it at once.
  void offer(Instant now, std::string_view self, std::string_view address, std::size_t seeds_max);
  // The members have become known in another way.
  void stop() { phase_ = Phase::idle; }
  [[nodiscard]] bool was_offered(std::string_view address) const;

  [[nodiscard]] bool active() const { return phase_ != Phase::idle; }
  [[nodiscard]] Instant next_deadline() const { return phase_ == Phase::waiting ? next_group_ : never; }
  std::vector<std::string> take_group(Rng& rng);  // at next_deadline()

  struct Step {
    std::optional<JoinRound> round;  // a round has ended
    bool complete = false;
    int joined = 0;
  };
  // `error` is empty if the seed answered with its members. `turned_away`: it is there and refuses us.
  Step on_answer(Instant now, Rng& rng, std::string_view seed, std::string error, bool turned_away = false);
  // The seed is this member itself under another address: it is removed from the list.
  Step on_own_address(Instant now, Rng& rng, std::string_view seed);

  [[nodiscard]] std::optional<Instant> began() const { return began_; }  // the first set_seeds()
  [[nodiscard]] int rounds() const { return rounds_; }                   // that have ended
  [[nodiscard]] bool named_ourselves() const { return named_ourselves_; }
  [[nodiscard]] const std::string& last_error() const {
    return last_error_;
  }  // one sentence with the address
  // A seed refused us, and none has answered since.
  [[nodiscard]] bool was_turned_away() const { return turned_away_; }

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
  std::vector<std::string> listed_;  // as given to set_seeds()
  std::vector<Seed> seeds_;          // these, and peers that were offered
  Instant next_group_ = never;
  Millis backoff_cap_{0};
  std::string last_error_;
  bool named_ourselves_ = false, turned_away_ = false;
};

// When a member that has just joined asks others for their whole lists (decision 0049). Its own list is as
// old as its join, and while many start together everybody has changes to tell, so there are no full syncs
// (spec D.3). It asks soon after the join and when its list has grown, a few times; then while the members
// that it pings show another checksum. What it learns is not spread on. Ringpop does not do this.
class CatchUp {
 public:
  CatchUp(bool enabled, Duration period) : enabled_(enabled), left_(enabled ? 8 : 0), period_(period) {}

  void start(Instant now) {  // we have joined
    ends_at_ = now + 50 * period_;
    grew(now);
  }
  void grew(Instant now) {  // there is a new member
    calm_since_ = now;
    if (now < ends_at_ && left_ > 0) plan(now);
  }
  void differs(Instant now) {  // a peer has another checksum
    if (enabled_ && now < ends_at_ && now - calm_since_ >= 5 * period_) plan(now);
  }
  [[nodiscard]] Instant next_deadline() const { return next_; }
  void take() {  // at next_deadline(): a peer is asked now
    calm_since_ = next_;
    next_ = never;
    --left_;
  }

  std::string
      last_peer;  // that was asked: two lists of different members vouch for a new one (newcomers.hpp)

 private:
  void plan(Instant now) {
    if (next_ == never) next_ = now + Millis(300);
  }

  bool enabled_;
  int left_;  // lists that are fetched because ours has grown
  Duration period_;
  Instant ends_at_ = Instant::min();
  Instant calm_since_{};  // our list has not grown and no peer was asked
  Instant next_ = never;
};

}  // namespace ringside::swim

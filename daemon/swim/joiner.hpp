// Joining a cluster through seeds (proto/spec/ringpop.md, E.4), and fetching member lists afterwards to catch
// up. This file decides which seeds to ask and when the join is complete, and node_join.cpp sends the
// requests and merges the responses. Control thread only.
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

struct Joining {                 // the results of the join so far
  bool named_ourselves = false;  // one of the seeds is this node itself
  bool turned_away = false;      // a seed has rejected this node, and no seed has accepted it since
  std::string last_error;        // the latest error, as one sentence that includes the seed's address
};

// Asks the seeds in parallel groups, with a backoff between groups, until join_size of them have responded.
// Seeds on other hosts are asked first, and retries are unlimited. Unlike in Ringpop, the join also completes
// after a full round in which at least one seed responded, so that one dead seed out of two can't keep a
// member from joining.
class Joiner {
 public:
  explicit Joiner(const Config& config);

  // Starts the join, or replaces its seeds. This node's own address is skipped. During a join, an unchanged
  // list has no effect. With a changed list, all seeds count as untried, except those being asked right now.
  void set_seeds(Instant now, std::string_view self, std::span<const std::string> seeds);
  // Adds a peer that has called this node to the seeds, and ends the backoff. Has no effect unless the joiner
  // is backing off.
  void offer(Instant now, std::string_view self, std::string_view address, std::size_t seeds_max);
  // Ends the join early. Call it when this node has obtained a member list in another way.
  void stop() { phase_ = Phase::idle; }
  // Whether the seed was added by offer().
  [[nodiscard]] bool was_offered(std::string_view address) const;

  [[nodiscard]] bool active() const { return phase_ != Phase::idle; }
  [[nodiscard]] Instant next_deadline() const { return phase_ == Phase::waiting ? next_group_ : never; }
  std::vector<std::string> take_group(Rng& rng);  // call at next_deadline(); returns the seeds to ask now

  struct Step {
    std::optional<JoinRound> round;  // set if a round over the seeds has ended
    bool complete = false;
    int joined = 0;
  };
  // Records the result of a call to a seed. `error` is empty if the seed responded with its member list.
  // `turned_away` means that the seed is up but rejected this node.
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
  Step check_progress(Instant now, Rng& rng);
  void back_off(Instant now, Rng& rng);
  [[nodiscard]] int count(SeedState state) const;
  [[nodiscard]] int responses_needed() const;
  Seed* find(std::string_view address);

  int join_size_, parallelism_;
  Millis backoff_min_, backoff_max_;
  Phase phase_ = Phase::idle;
  std::optional<Instant> began_;
  int rounds_ = 0;
  std::vector<std::string>
      listed_addresses_;     // addresses given to set_seeds(), without duplicates and this node
  std::vector<Seed> seeds_;  // listed_addresses_ and the offered peers
  Instant next_group_ = never;
  Millis backoff_cap_{0};
  Joining results_;
};

// Schedules fetches of whole member lists after a join (decision 0049), which Ringpop doesn't do. The list
// received during the join soon becomes stale, and while many members are starting together, their pending
// changes prevent full syncs (spec D.3). So the node fetches a list shortly after the join, and a few more
// times whenever its own list grows. After that, it only fetches while the members that it pings report a
// different checksum. Fetched changes are not gossiped.
class CatchUp {
 public:
  CatchUp(bool enabled, Duration period)
      : enabled_(enabled), fetches_left_(enabled ? 8 : 0), period_(period) {}

  void start(Instant now) {  // call when the join is complete
    ends_at_ = now + 50 * period_;
    on_list_grew(now);
  }
  void on_list_grew(Instant now) {  // call when a member is added to the list
    calm_since_ = now;
    if (now < ends_at_ && fetches_left_ > 0) schedule_fetch(now);
  }
  void on_checksum_differs(Instant now) {  // call when a peer reports a different checksum
    if (enabled_ && now < ends_at_ && now - calm_since_ >= 5 * period_) schedule_fetch(now);
  }
  [[nodiscard]] Instant next_deadline() const { return next_fetch_; }
  void on_fetch_started() {  // call at next_deadline(), when a peer is asked for its list
    calm_since_ = next_fetch_;
    next_fetch_ = never;
    --fetches_left_;
  }

  // The peer that was asked last. It is skipped next time, because it takes two different peers to vouch for
  // a new member.
  std::string last_peer;

 private:
  void schedule_fetch(Instant now) {
    if (next_fetch_ == never) next_fetch_ = now + Millis(300);
  }

  bool enabled_;
  int fetches_left_;  // how many more fetches on_list_grew() may schedule
  Duration period_;
  Instant ends_at_ = Instant::min();
  Instant calm_since_{};  // when the list last grew or was last fetched
  Instant next_fetch_ = never;
};

}  // namespace ringside::swim

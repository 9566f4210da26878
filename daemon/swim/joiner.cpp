// Decides which seeds (the configured addresses of other members) to ask for their member lists, and when the
// join is complete. A round is one pass over the seeds.
#include "daemon/swim/joiner.hpp"

#include <algorithm>
#include <cassert>

namespace ringside::swim {
namespace {

std::string_view host_of(std::string_view address) {
  return address.substr(0, address.rfind(':'));
}

}  // namespace

Joiner::Joiner(const Config& config)
    : join_size_(std::max(config.join_size, 1)),
      parallelism_(std::max(config.join_parallelism, 1)),
      backoff_min_(std::max(config.join_backoff_min, Millis(1))),
      backoff_max_(std::max(config.join_backoff_max, backoff_min_)) {}

void Joiner::set_seeds(Instant now, std::string_view self, std::span<const std::string> seeds) {
  if (!began_) began_ = now;
  std::vector<std::string> listed;
  for (const std::string& address : seeds) {
    const bool is_duplicate = std::ranges::count(listed, address) > 0;
    results_.named_ourselves = results_.named_ourselves || address == self;
    if (address != self && !is_duplicate) listed.push_back(address);
  }
  if (active() && listed == listed_addresses_) return;

  std::vector<Seed> fresh;
  for (const std::string& address : listed) {
    const Seed* known = active() ? find(address) : nullptr;
    const bool in_flight = known != nullptr && known->state == SeedState::asked;
    fresh.push_back(
        {address, host_of(address) == host_of(self), in_flight ? SeedState::asked : SeedState::untried});
  }
  seeds_ = std::move(fresh);
  listed_addresses_ = std::move(listed);
  if (seeds_.empty()) {
    phase_ = Phase::idle;
  } else if (count(SeedState::asked) > 0) {
    phase_ = Phase::asking;
  } else {
    phase_ = Phase::waiting;
    next_group_ = now;
    backoff_cap_ = Millis(0);
  }
}

void Joiner::offer(Instant now, std::string_view self, std::string_view address, std::size_t seeds_max) {
  if (phase_ != Phase::waiting || address == self) return;
  Seed* seed = find(address);
  if (seed == nullptr) {
    if (seeds_.size() >= seeds_max) return;
    seed = &seeds_.emplace_back(Seed{std::string(address), host_of(address) == host_of(self)});
  }
  if (seed->state == SeedState::joined) return;
  seed->state = SeedState::untried;
  seed->offered = true;
  next_group_ = now;
}

bool Joiner::was_offered(std::string_view address) const {
  return std::ranges::any_of(seeds_,
                             [&](const Seed& seed) { return seed.offered && seed.address == address; });
}

std::vector<std::string> Joiner::take_group(Rng& rng) {
  assert(phase_ == Phase::waiting);
  if (count(SeedState::untried) == 0) {  // start a new round with the seeds that failed
    for (Seed& seed : seeds_) {
      if (seed.state == SeedState::failed) seed.state = SeedState::untried;
    }
  }
  std::vector<Seed*> untried;
  for (Seed& seed : seeds_) {
    if (seed.state == SeedState::untried) untried.push_back(&seed);
  }
  rng.shuffle(std::span(untried));
  const auto group_size =
      static_cast<std::size_t>((responses_needed() - count(SeedState::joined)) * parallelism_);
  std::vector<std::string> group;
  for (const bool same_host : {false, true}) {  // seeds on other hosts are asked first
    for (Seed* seed : untried) {
      if (seed->same_host != same_host || group.size() == group_size) continue;
      seed->state = SeedState::asked;
      group.push_back(seed->address);
    }
  }
  assert(!group.empty());
  phase_ = Phase::asking;
  return group;
}

Joiner::Step Joiner::on_answer(Instant now, Rng& rng, std::string_view address, std::string error,
                               bool turned_away) {
  Seed* seed = find(address);
  if (phase_ != Phase::asking || seed == nullptr || seed->state != SeedState::asked) return {};
  seed->state = error.empty() ? SeedState::joined : SeedState::failed;
  results_.turned_away = turned_away || (results_.turned_away && !error.empty());
  if (!error.empty()) results_.last_error = std::move(error);
  return check_progress(now, rng);
}

Joiner::Step Joiner::on_own_address(Instant now, Rng& rng, std::string_view address) {
  if (phase_ != Phase::asking) return {};
  results_.named_ourselves = true;
  std::erase_if(seeds_, [&](const Seed& seed) { return seed.address == address; });
  return check_progress(now, rng);
}

Joiner::Step Joiner::check_progress(Instant now, Rng& rng) {
  Step step;
  step.joined = count(SeedState::joined);
  step.complete = step.joined >= responses_needed();  // also true if no seed is left: this node is alone
  if (!step.complete && count(SeedState::asked) > 0) return step;

  const bool round_over = count(SeedState::untried) == 0;
  if (step.complete || round_over) {
    ++rounds_;
    const int failed = count(SeedState::failed);
    step.round = JoinRound{step.joined + failed, step.joined, failed, failed > 0 ? results_.last_error : ""};
    step.complete = step.complete || step.joined > 0;
  }
  if (step.complete) {
    phase_ = Phase::idle;
  } else {
    back_off(now, rng);
  }
  return step;
}

// Backs off as ringpop-go does (spec E.4): the cap doubles, and the sleep lies between the old and new cap.
void Joiner::back_off(Instant now, Rng& rng) {
  const Millis next_cap = backoff_cap_ == Millis(0) ? backoff_min_ : std::min(2 * backoff_cap_, backoff_max_);
  const auto spread = static_cast<std::uint64_t>((next_cap - backoff_cap_).count()) + 1;
  const Millis sleep =
      std::max(backoff_cap_ + Millis(static_cast<std::int64_t>(rng.below(spread))), Millis(1));
  backoff_cap_ = next_cap;
  next_group_ = now + sleep;
  phase_ = Phase::waiting;
}

int Joiner::count(SeedState state) const {
  return static_cast<int>(std::ranges::count(seeds_, state, &Seed::state));
}

int Joiner::responses_needed() const {
  return std::min(join_size_, static_cast<int>(seeds_.size()));
}

Joiner::Seed* Joiner::find(std::string_view address) {
  const auto at = std::ranges::find(seeds_, address, &Seed::address);
  return at == seeds_.end() ? nullptr : &*at;
}

}  // namespace ringside::swim

#include "tests/simulator/plan.hpp"

#include <algorithm>
#include <array>
#include <stdexcept>

#include "daemon/base/text.hpp"
#include "tests/simulator/feature.hpp"

namespace ringside::simulator {
namespace {

constexpr std::array<const char*, Fault::kinds> fault_names = {"join",
                                                               "restart",
                                                               "drain",
                                                               "shutdown",
                                                               "kill",
                                                               "power loss",
                                                               "app crash",
                                                               "app hang",
                                                               "pause",
                                                               "split",
                                                               "isolation",
                                                               "broken link",
                                                               "one-way cut",
                                                               "slow store",
                                                               "lost replies of the store",
                                                               "no store",
                                                               "renewal of the store"};
constexpr std::array<const char*, kinds_of_work> work_names = {
    "long turns",   "few writes",    "queues",        "busy keys",       "odd turns",     "obstructed rows",
    "rivals",       "little memory", "failing turns", "leaving clients", "state calls",   "calls among keys",
    "repeats",      "alarms",        "messages",      "timed messages",  "streams",       "erasure",
    "expiry",       "stay",          "learn",         "actors",          "moving shards", "jobs",
    "poison",       "sockets",       "items",         "steps",           "backlog",       "enqueue",
    "long outboxes"};

template <class T>
T one_of(Rng& rng, std::initializer_list<T> choices) {
  return choices.begin()[rng.below(choices.size())];
}

// Most is promised for planned changes, and much while only the store fails. So half of the seeds have nothing worse.
std::vector<Fault::Kind> draw_kinds(Rng& rng) {
  using enum Fault::Kind;
  using Range = std::pair<Fault::Kind, Fault::Kind>;
  constexpr Range planned{join, drain}, of_store{slow_store, renewal}, failures{kill, renewal};
  const auto draw = [&rng](Range range) {
    const auto first = static_cast<std::uint64_t>(range.first),
               last = static_cast<std::uint64_t>(range.second);
    return static_cast<Fault::Kind>(first + rng.below(last - first + 1));
  };
  const Range further = one_of(rng, {planned, planned, of_store, failures, failures, failures});
  std::vector kinds{draw(planned)};
  for (const Fault::Kind silent : {pause, power_loss})  // real hosts mostly fail without a word
    if (further == failures && rng.chance(1, 3)) kinds.push_back(silent);
  for (auto left = 1 + rng.below(3); left > 0; --left) kinds.push_back(draw(further));
  return kinds;
}

// One host leaves again and again. So keys return to members that still have them in their caches.
std::vector<Fault> draw_flapping(Rng& rng) {
  using enum Fault::Kind;
  const Fault::Kind kind = one_of(rng, {drain, drain, restart, kill, app_crash});
  std::vector<Fault> faults;
  for (Time at = Plan::load_begins + 2s; at < Plan::load_ends - 5s; at += between(rng, 8s, 16s))
    faults.push_back({kind, Members().set(0), at, between(rng, 1s, 6s)});
  return faults;
}

// Several hosts leave or join at nearly the same time, so the members pass through different rings.
std::vector<Fault> draw_scaling(Rng& rng, std::size_t members) {
  using enum Fault::Kind;
  std::vector<Fault> faults;
  for (Time wave = Plan::load_begins + 2s; wave < Plan::load_ends - 5s; wave += between(rng, 10s, 25s)) {
    const Fault::Kind kind = one_of(rng, {members < most_members ? join : restart, restart, drain});
    const auto gap = one_of<Duration>(rng, {1ms, 20ms, 300ms});
    const std::size_t first = rng.below(members);
    Time at = wave;
    for (auto left = 2 + rng.below(3); left > 0; --left, at += between(rng, 0s, gap)) {
      if (kind != join)
        faults.push_back({kind, Members().set((first + left) % members), at, between(rng, 1s, 8s)});
      else if (members < most_members)
        faults.push_back({join, Members().set(members++), at, forever});
    }
  }
  if (rng.chance(1, 3))
    faults.push_back({shutdown, ~Members(), faults.back().at + between(rng, 0s, 10s), 1s});
  return faults;
}

// `members` counts those that join.
Fault draw_fault(Rng& rng, Fault::Kind kind, std::size_t& members) {
  using enum Fault::Kind;
  if (kind == join && members == most_members) kind = restart;
  const auto longest = one_of<Duration>(rng, {1s, 5s, 30s});
  Fault fault{
      kind, {}, between(rng, Plan::load_begins + 2s, Plan::load_ends - 5s), between(rng, 100ms, longest)};
  const std::uint64_t all = (1U << members) - 1;
  if (kind == join)
    fault.members.set(members++);
  else if (kind == power_loss || kind == split || kind == isolation || kind == one_way_cut)
    fault.members = rng.chance(1, 3) ? all & ~(1U << rng.below(members)) : 1 + rng.below(all - 1);
  else if (kind == renewal || (fault.is_of_store() && rng.chance(1, 3)))
    fault.members = all;
  else
    fault.members.set(rng.below(members));
  const bool may_last = kind == restart || kind == kill || kind == power_loss;
  if (kind == join || kind == renewal || (may_last && rng.chance(1, kind == power_loss ? 2 : 4)))
    fault.lasts = forever;
  return fault;
}

// The bounds of silence are checked only for a fault that lasts long, and is alone. Two more meet its end.
std::vector<Fault> draw_long_silence(Rng& rng, std::size_t members) {
  using enum Fault::Kind;
  std::vector<Fault> faults;
  for (Time at = Plan::load_begins + 2s; faults.size() < 3; at += between(rng, 0s, 3s)) {
    Fault& fault = faults.emplace_back(
        draw_fault(rng, one_of(rng, {split, one_way_cut, pause, power_loss, no_store}), members));
    fault.at = at;
    if (faults.size() == 1) at += fault.lasts = between(rng, 22s, 28s);
  }
  return faults;
}

// All but two or more members lose their network, at once or one after the other. Those with the lowest names go
// first, because they would win a tie.
std::vector<Fault> draw_isolation(Rng& rng, std::size_t members) {
  const std::size_t count = members - 2 - rng.below((members - 1) / 2);
  const auto gap = one_of<Duration>(rng, {0s, 0s, 500ms, 5s});
  std::vector<Fault> faults;
  Time at = Plan::load_begins + 2s;
  for (std::size_t i = 0; i < count; ++i, at += between(rng, 0s, gap)) {
    if (i == 0 || gap > 0s) faults.push_back({Fault::Kind::isolation, {}, at, between(rng, 5s, 25s)});
    faults.back().members.set(i);
  }
  return faults;
}

// Some series of faults also add the work that shows their effects.
void add_faults(Rng& rng, Plan& plan) {
  if (rng.chance(1, 6)) {
    plan.faults = draw_flapping(rng);
    return;
  }
  if (rng.chance(1, 6)) {
    plan.work.set(static_cast<std::size_t>(Work::long_turns));
    plan.faults = draw_scaling(rng, plan.members);
    return;
  }
  if (plan.members > 2 && rng.chance(1, 8)) {
    if (!plan.has_only_sockets) plan.members = 4 + rng.below(most_members - 3);
    plan.faults = draw_isolation(rng, plan.members);
    return;
  }
  const std::vector<Fault::Kind> kinds = draw_kinds(rng);
  std::size_t members = plan.members;
  for (auto left = rng.below(13); left > 0; --left) {
    const Fault::Kind kind = kinds[rng.below(kinds.size())];
    Fault fault = draw_fault(rng, kind, members);
    // The second of two faults often meets what the first has begun.
    if (!plan.faults.empty() && rng.chance(1, 2)) {
      const Fault& first = plan.faults.back();
      fault.at = first.at + between(rng, 0s, one_of<Duration>(rng, {50ms, 1s}));
      if (fault.is_silence() || fault.is_of_store()) fault.members = first.members;
    }
    plan.faults.push_back(fault);
  }
  std::ranges::sort(plan.faults, {}, &Fault::at);
  if (rng.chance(1, 5)) {
    plan.work.set(static_cast<std::size_t>(Work::few_writes));
    plan.faults = draw_long_silence(rng, plan.members);
  }
}

void set_later_features(Plan& plan, bool is_wanted) {
  for (const Work kind : {Work::items, Work::steps, Work::enqueue})
    plan.work.set(static_cast<std::size_t>(kind), is_wanted && features().contains(kind));
}

}  // namespace

std::string member_name(std::size_t index) {
  return {static_cast<char>('a' + index)};
}

bool Fault::hits(const std::string& member) const {
  return !member.empty() && members.test(static_cast<std::size_t>(member.front() - 'a'));
}

std::string seconds(Duration time) {
  return std::to_string(time / 1s) + "." + std::to_string(1000 + time / 1ms % 1000).substr(1);
}

Plan draw_plan(std::uint64_t seed) {
  Rng rng(seed);
  Plan plan{.seed = seed,
            .members = one_of<std::size_t>(rng, {2, 3, 3, 4, 5}),
            .workers = one_of<std::size_t>(rng, {1, 2}),
            .keys = one_of<std::size_t>(rng, {3, 10, 30}),
            .tasks_a_second = one_of(rng, {10, 25, 50}),
            .network = {one_of<Duration>(rng, {100us, 1ms, 10ms}), one_of<std::size_t>(rng, {4096, 1 << 20})},
            .store_latency = one_of<Duration>(rng, {50us, 1ms, 10ms}),
            .clock_error = one_of<Duration>(rng, {0s, 200ms, 10min, 10min}),
            .work = rng.next()};

  // An absent feature keeps its bit, so that the rest of a seed's plan doesn't depend on the build.
  for (const Work kind : {Work::streams, Work::sockets})
    if (!features().contains(kind)) plan.work.reset(static_cast<std::size_t>(kind));

  if (rng.chance(1, 3))
    for (const Work kind : {Work::pin, Work::learn}) plan.work.reset(static_cast<std::size_t>(kind));

  if (rng.chance(1, 2))
    plan.work.reset(static_cast<std::size_t>(Work::moving_shards));  // it triples the threads

  if (rng.chance(3, 4)) plan.work.reset(static_cast<std::size_t>(Work::poison));  // its crashes excuse much

  // Many apps use few features, and mostly read. Other work would overwrite an outdated value at once.
  if (rng.chance(1, 3)) {
    for (int i = 0; i < 2; ++i) plan.work &= rng.next();
    for (const Work kind : {Work::long_turns, Work::few_writes, Work::busy_keys})
      plan.work.set(static_cast<std::size_t>(kind));
  }

  // These have a random stream of their own, so the seeds without them run as if they didn't exist.
  set_later_features(plan, Rng(seed).fork().chance(1, 5));

  plan.has_no_seeds = seed % 10 == 9;  // not drawn, so that it leaves the rest of the plan as it is

  plan.work.set(static_cast<std::size_t>(Work::long_outboxes), Rng(seed).fork().fork().fork().chance(1, 6));

  // Long turns would take the app's slots too, so a backlog only comes with work that is quick.
  plan.work.reset(static_cast<std::size_t>(Work::backlog));
  if (Rng own = Rng(seed).fork().fork(); own.chance(1, 8)) {
    const auto drawn = std::exchange(plan.work, {});
    for (const Work kind : {Work::failing_turns, Work::state_calls, Work::repeats, Work::alarms,
                            Work::sockets, Work::items, Work::steps})
      plan.work[static_cast<std::size_t>(kind)] = drawn[static_cast<std::size_t>(kind)];
    plan.work.set(static_cast<std::size_t>(Work::backlog));
    if (own.chance(1, 2)) return plan;  // delays are only checked without faults
  }

  if (plan.has(Work::poison) && rng.chance(1, 3)) return plan;
  add_faults(rng, plan);
  return plan;
}

Plan draw_sockets(std::uint64_t seed) {
  if (!features().contains(Work::sockets)) throw std::runtime_error("this build has no sockets");
  Plan plan = draw_plan(seed);
  Rng rng = Rng(seed).fork();
  plan.has_only_sockets = true;
  plan.members = one_of<std::size_t>(rng, {2, 2, 3, 3, 3});  // gossip and leases cost more than the rooms
  plan.keys = 1;
  if (plan.members > 2 && rng.chance(2, 3)) plan.gateway = member_name(rng.below(plan.members));
  plan.faults.clear();
  if (rng.chance(1, 15))  // nobody is left who has seen the entries die
    plan.faults.push_back(
        {Fault::Kind::kill, ~Members(), Plan::load_begins + between(rng, 2s, 30s), between(rng, 100ms, 5s)});
  else if (rng.chance(1, 15))  // the time of a close is checked only for a failure that is alone
    plan.faults.push_back({Fault::Kind::pause, Members().set(rng.below(plan.members)),
                           Plan::load_begins + between(rng, 2s, 8s), 35s});
  while (plan.faults.empty()) add_faults(rng, plan);
  for (Fault& fault : plan.faults) fault.follows_write = rng.chance(fault.is_planned() ? 1 : 3, 4);
  plan.work.reset().set(static_cast<std::size_t>(Work::sockets));
  if (rng.chance(1, 6)) {  // its crashes excuse much
    plan.work.set(static_cast<std::size_t>(Work::poison));
    if (rng.chance(1, 2)) plan.faults.clear();
  }
  return plan;
}

Plan draw_items(std::uint64_t seed) {
  if (!features().contains(Work::items)) throw std::runtime_error("this build has no items");
  Plan plan = draw_plan(seed);
  set_later_features(plan, true);
  return plan;
}

Plan draw_long_outboxes(std::uint64_t seed) {
  Plan plan = draw_plan(seed);
  plan.work.reset(static_cast<std::size_t>(Work::backlog));
  plan.work.set(static_cast<std::size_t>(Work::long_outboxes));
  return plan;
}

Plan draw_year(std::uint64_t seed) {
  Plan plan = draw_plan(seed);
  plan.work.reset();
  plan.faults.clear();
  plan.is_year = true;
  return plan;
}

std::string describe(const Fault& fault) {
  std::string text = std::string(fault_names[static_cast<std::size_t>(fault.kind)]) + ":";
  for (std::size_t i = 0; i < most_members; ++i)
    if (fault.members[i]) text += " " + member_name(i);
  return text + (fault.lasts == forever ? ", for good" : ", for " + seconds(fault.lasts) + " s");
}

std::string describe(const Plan& plan) {
  using std::to_string;
  std::string text = "members " + to_string(plan.members) + ", workers " + to_string(plan.workers) +
                     ", keys " + to_string(plan.keys) + ", tasks a second " + to_string(plan.tasks_a_second) +
                     ", network " + print_measured(plan.network.latency) + ", store " +
                     print_measured(plan.store_latency) + ", clocks within " + seconds(plan.clock_error) +
                     " s";
  if (!plan.gateway.empty()) text += ", gateway " + plan.gateway;
  if (plan.has_no_seeds) text += ", no join.seeds";
  text += plan.has_only_sockets ? "\nwork: turns of rooms" : "\nwork: turns, reads";
  for (std::size_t i = 0; i < kinds_of_work; ++i)
    if (plan.work[i]) text += std::string(", ") + work_names[i];
  for (const Fault& fault : plan.faults) text += "\n" + seconds(fault.at) + " " + describe(fault);
  return text + "\n";
}

}  // namespace ringside::simulator

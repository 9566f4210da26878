// What a seed decides before a run: the cluster, the kinds of work, and the faults. Each seed has only some kinds of
// work and of faults, because one kind can hide what another would show (Groce et al., "Swarm Testing", 2012).
#pragma once

#include <bitset>

#include "tests/simulator/kernel/network.hpp"

namespace ringside::simulator {

inline constexpr std::size_t most_members = 6;
using Members = std::bitset<most_members>;
[[nodiscard]] std::string member_name(std::size_t index);  // "a", "b" and so on
[[nodiscard]] std::string seconds(Duration);               // "12.345"

struct Fault {
  enum class Kind : std::uint8_t {
    // Planned changes
    join,
    restart,   // SIGTERM, and a new process
    drain,     // and its cancellation
    shutdown,  // a restart of all members at once. Requests may fail, but turns must not overlap
    // Failures of hosts
    kill,
    power_loss,
    app_crash,
    app_hang,
    // The members live, but others do not hear them
    pause,
    split,
    isolation,    // unlike in a split, these members don't reach each other either
    broken_link,  // between a member and the next one or two; all other links work
    one_way_cut,
    // The members' connections to the store
    slow_store,
    lost_replies,
    no_store,
    renewal,  // the store gets a new generation, as after a restore that has lost nothing
  };
  static constexpr std::size_t kinds = 17;

  Kind kind;
  Members members;
  Time at;
  Duration lasts;              // may be `forever`
  bool follows_write = false;  // it waits up to a second, to come between a commit and its output
  bool is_by_handler = false;  // a poison message has caused it, so it is not in the plan

  [[nodiscard]] bool hits(const std::string& member) const;
  [[nodiscard]] bool is_planned() const { return kind <= Kind::drain; }
  [[nodiscard]] bool is_silence() const { return kind >= Kind::pause && kind <= Kind::one_way_cut; }
  [[nodiscard]] bool is_of_store() const { return kind >= Kind::slow_store; }
};

// Each run has short turns and reads.
enum class Work : std::uint8_t {
  long_turns,
  few_writes,  // a write would correct an outdated value before a read shows it
  queues,
  busy_keys,  // at the time of each planned change
  odd_turns,
  obstructed_rows,
  rivals,
  little_memory,
  failing_turns,
  leaving_clients,
  state_calls,
  calls_among_keys,
  repeats,
  alarms,
  messages,
  timed_messages,
  streams,
  erasure,
  expiry,
  pin,
  learn,
  actors,
  moving_shards,
  jobs,
  poison,  // messages whose handlers end their app
  sockets,
  items,
  steps,
  backlog,  // of jobs, at apps with app.max_concurrency
  enqueue,  // jobs from the transactions of apps
  long_outboxes,
};
inline constexpr std::size_t kinds_of_work = 31;

struct Plan {
  static constexpr Time load_begins = 10s, load_ends = 50s;
  static constexpr std::size_t app_slots = 16;           // app.max_concurrency with Work::backlog
  static constexpr std::size_t little_memory = 1 << 20;  // state.memory with that kind of work

  std::uint64_t seed;
  std::size_t members{}, workers{}, keys{};  // `members`: at the start
  int tasks_a_second{};                      // of clients; a task has one request or several
  Network::Settings network{};
  Duration store_latency{};  // one way
  Duration clock_error{};    // a host's wall clock is up to this much ahead of the store's
  std::bitset<kinds_of_work> work{};
  std::vector<Fault> faults{};    // by time
  bool is_year = false;           // a daily job runs for a year, in place of the work and the faults
  bool has_only_sockets = false;  // not even the short turns and reads
  std::string gateway{};          // the member that has no app; empty: none
  bool has_no_seeds = false;      // the members find each other through the store

  [[nodiscard]] bool has(Work kind) const { return work[static_cast<std::size_t>(kind)]; }
};

[[nodiscard]] Plan draw_plan(std::uint64_t seed);
[[nodiscard]] Plan draw_sockets(std::uint64_t seed);  // all kinds of faults in a small cluster
[[nodiscard]] Plan draw_items(std::uint64_t seed);    // draw_plan(), but always with items, steps and enqueue
[[nodiscard]] Plan draw_long_outboxes(std::uint64_t seed);  // draw_plan(), with those in place of any backlog
[[nodiscard]] Plan draw_year(std::uint64_t seed);
[[nodiscard]] std::string describe(const Fault&);
[[nodiscard]] std::string describe(const Plan&);  // several lines

}  // namespace ringside::simulator

// A simulated cluster with a user's settings and faults: what `ringside simulate` runs. The nodes start,
// converge, and run under the faults. The report says how soon dead members leave the ring, how often live
// ones do, what gossip costs, and how long members disagree about owners. The same scenario and seed give the
// same run.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "daemon/base/time.hpp"
#include "daemon/swim/node.hpp"

namespace ringside::sim {

struct Scenario {
  swim::Config config;  // of every node, except for the name
  std::uint32_t ring_points = 100;
  std::size_t nodes = 10;
  std::uint32_t loss_per_mille = 0;
  std::size_t kill = 0;                // at times spread over the run; they stay dead
  std::uint32_t freeze_per_mille = 0;  // share of the nodes frozen at any time, five seconds each
  struct Partition {
    std::uint32_t percent = 50;  // share of the nodes on the first side
    Duration at{}, lasts{};
  };
  std::optional<Partition> partition;
  std::optional<Duration> churn;  // interval at which one node joins and another leaves
  // A leaving node runs for at least `notice`, then until it has notified the others, for at most `telling`
  // (control/drain.hpp).
  Duration notice = std::chrono::seconds(1), telling = std::chrono::seconds(2);
  Duration time = std::chrono::minutes(10);  // after the cold start
  std::uint64_t seed = 1;
};

struct Detection {  // of one killed node, measured from its death; empty: it did not happen
  std::string name;
  Duration killed{};
  std::optional<Duration> suspected;    // by the first observer
  std::optional<Duration> first, last;  // removal from the first and from the last ring
};

struct Disagreement {  // an interval in which nodes disagree about owners
  Duration at{}, lasts{};
  std::uint32_t worst_per_mille = 0;  // share of owner lookups that differ from the most common result
};

struct Report {
  std::optional<Duration> cold_start;  // until all agree; empty: they did not within two minutes
  std::vector<Detection> detections;
  std::size_t joined = 0, left = 0;  // by churn
  std::size_t suspicions = 0;        // of a running node that is not frozen or cut off, per observer
  std::size_t false_alarms = 0;      // the same, but declared faulty
  std::size_t unreachable_lost = 0;  // declared faulty while frozen or cut off
  std::uint64_t gossip_bytes = 0;    // bodies sent after the cold start, by all nodes together
  std::uint64_t node_seconds = 0;    // sum of the nodes' running times
  std::uint64_t ring_changes = 0;    // seen after the cold start, by all nodes together
  std::vector<Disagreement> disagreements;
  // Time from the end until convergence; empty: not within settle_limit; zero: converged at the end.
  std::optional<Duration> agreed_after;
  std::size_t running_at_end = 0;
  Duration simulated{};
  std::uint64_t events = 0;
  std::uint64_t trace_hash = 0;
};

// The time allowed for activity in progress at the end, such as a suspicion, to finish.
inline constexpr Duration settle_limit = std::chrono::seconds(10);

struct Watcher {
  std::function<void(const std::string&)> progress;  // periodic progress lines
  std::function<void(const std::string&)> trace;     // a line per message and notice; may be empty
};

[[nodiscard]] Report run_scenario(const Scenario& scenario, const Watcher& watcher);

}  // namespace ringside::sim

// One run: a cluster starts, gets the plan's load and faults, heals, delivers what is left, and stops.
#pragma once

#include "tests/simulator/plan.hpp"

namespace ringside::simulator {

struct Outcome {
  std::uint64_t trace = 0;  // see Scheduler::trace()
  Duration simulated{};
  Duration real_for_load{};  // the real time from Plan::load_begins to Plan::load_ends
  std::size_t requests = 0;  // of clients and apps in that time
  // By the name of the check: its first violation, with the history of the key. A daemon's crash has the name "crash".
  std::map<std::string, std::string> violations{};
};

// Runs in a child process, so that a crash is a result, and so that killed daemons need not free their memory.
// With `prints_log` the members' logs go to standard output, from the level debug.
[[nodiscard]] Outcome run_plan(const Plan&, bool prints_log = false);

}  // namespace ringside::simulator

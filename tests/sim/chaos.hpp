// One swarm test: starts a cluster, injects the faults planned by the seed, and checks the result. After the
// chaos phase all faults are removed and the cluster has to heal. The stable cluster then has to pass checks
// with known outcomes (exams.cpp). The same seed gives the same run.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "daemon/base/time.hpp"

namespace ringside::sim {

struct ChaosResult {
  std::vector<std::string> violations;  // empty: the run passed
  std::vector<std::string> faults;      // the planned faults
  Duration healed_after{};              // from the end of the faults to convergence
  Duration simulated{};
  std::uint64_t events = 0;
  std::uint64_t trace_hash = 0;
};

// `trace_line` may be empty.
[[nodiscard]] ChaosResult run_chaos(std::uint64_t seed,
                                    const std::function<void(const std::string&)>& trace_line);

}  // namespace ringside::sim

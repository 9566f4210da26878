#include "daemon/app/cpu_limit.hpp"

#include <sched.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <fstream>
#include <limits>
#include <string>
#include <thread>

namespace ringside::app {
namespace {

namespace fs = std::filesystem;

constexpr double unlimited = std::numeric_limits<double>::infinity();

// The CPU limit in cgroup v2. cpu.max holds quota and period in microseconds: "50000 100000" or "max 100000".
double limit_of_v2(const fs::path& group) {
  double quota = 0, period = 0;
  return std::ifstream(group / "cpu.max") >> quota >> period && period > 0 ? quota / period : unlimited;
}

// The CPU limit in cgroup v1, where quota and period are separate files. A quota of -1 means no limit.
double limit_of_v1(const fs::path& group) {
  double quota = 0, period = 0;
  const bool read = std::ifstream(group / "cpu.cfs_quota_us") >> quota &&
                    std::ifstream(group / "cpu.cfs_period_us") >> period;
  return read && quota > 0 && period > 0 ? quota / period : unlimited;
}

// The lowest limit of the cgroup and its ancestors, up to the mount point `top`. In a container, `top` is the
// container's cgroup, and `group` may be a host path that does not exist there. Missing groups have no limit.
double lowest_limit(const fs::path& top, fs::path group, double (*limit)(const fs::path&)) {
  double found = limit(top);
  for (; group.has_relative_path(); group = group.parent_path())
    found = std::min(found, limit(top / group.relative_path()));
  return found;
}

// The processors in this process's affinity mask, which reflects both a cpuset and `taskset`.
unsigned allowed_cpus() {
  std::array<cpu_set_t, 8> mask{};  // one set has room for 1,024 processors, and Linux supports 8,192
  if (::sched_getaffinity(0, sizeof mask, mask.data()) != 0) return std::thread::hardware_concurrency();
  return static_cast<unsigned>(CPU_COUNT_S(sizeof mask, mask.data()));
}

}  // namespace

unsigned usable_cpus(const fs::path& root) {
  double cpus = std::max(1U, allowed_cpus());
  std::ifstream groups(root / "proc/self/cgroup");
  for (std::string line; std::getline(groups, line);) {  // each line is "number:controllers:path"
    const auto first = line.find(':'), second = line.find(':', first + 1);
    if (second == std::string::npos) continue;
    const std::string controllers = "," + line.substr(first + 1, second - first - 1) + ",";
    const std::string group = line.substr(second + 1);
    if (controllers == ",,") cpus = std::min(cpus, lowest_limit(root / "sys/fs/cgroup", group, limit_of_v2));
    if (controllers.find(",cpu,") != std::string::npos)
      cpus = std::min(cpus, lowest_limit(root / "sys/fs/cgroup/cpu", group, limit_of_v1));
  }
  return static_cast<unsigned>(std::ceil(cpus));
}

}  // namespace ringside::app

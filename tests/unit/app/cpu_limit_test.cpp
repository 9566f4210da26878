// How many processors a container's limit leaves, from files as the kernel shows them.
#include "daemon/app/cpu_limit.hpp"

#include <sched.h>

#include <catch2/catch.hpp>
#include <fstream>
#include <string>
#include <utility>
#include <vector>

#include "tests/support/temp_dir.hpp"

namespace ringside::app::test::cpu_limit_test {

TEST_CASE("the CPU limit of a control group counts, in both versions and from each level") {
  const std::string v1 = "4:memory:/docker/1\n3:cpu,cpuacct:/docker/1\n",
                    v1_files = "sys/fs/cgroup/cpu/docker/1/cpu.cfs_";
  struct Example {
    const char* what;
    std::string groups;
    std::vector<std::pair<std::string, std::string>> files;
    bool limited;
  };
  const std::vector<Example> examples = {
      {"docker run --cpus 0.5", "0::/\n", {{"sys/fs/cgroup/cpu.max", "50000 100000"}}, true},
      {"CPUQuota=100% of a service",
       "0::/a.slice/b.service\n",
       {{"sys/fs/cgroup/a.slice/b.service/cpu.max", "100000 100000"}},
       true},
      {"of its slice",
       "0::/a.slice/b.service\n",
       {{"sys/fs/cgroup/a.slice/b.service/cpu.max", "max 100000"},
        {"sys/fs/cgroup/a.slice/cpu.max", "90000 100000"}},
       true},
      {"the path of the host in a container",
       "0::/docker/1\n",
       {{"sys/fs/cgroup/cpu.max", "50000 100000"}},
       true},
      {"version 1", v1, {{v1_files + "quota_us", "50000"}, {v1_files + "period_us", "100000"}}, true},
      {"version 1, no limit", v1, {{v1_files + "quota_us", "-1"}, {v1_files + "period_us", "100000"}}, false},
      {"version 2, no limit", "0::/\n", {{"sys/fs/cgroup/cpu.max", "max 100000"}}, false},
      {"no control groups", "", {}, false},
  };
  cpu_set_t allowed{};
  REQUIRE(::sched_getaffinity(0, sizeof allowed, &allowed) == 0);
  for (const auto& each : examples) {
    INFO(each.what);
    const ringside::test::TempDir root;
    const auto write = [&](const std::string& name, const std::string& text) {
      const std::filesystem::path path = root.path(name);
      std::filesystem::create_directories(path.parent_path());
      std::ofstream(path) << text << '\n';
    };
    write("proc/self/cgroup", each.groups);
    for (const auto& [name, text] : each.files) write(name, text);
    CHECK(usable_cpus(root.path("")) == static_cast<unsigned>(each.limited ? 1 : CPU_COUNT(&allowed)));
  }
}

}  // namespace ringside::app::test::cpu_limit_test

// ringside_simulator: whole daemons with a simulated kernel, under work and faults that a seed decides (README.md).
#include <sys/resource.h>

#include <algorithm>
#include <boost/program_options.hpp>
#include <iostream>

#include "daemon/base/hex.hpp"
#include "tests/simulator/run.hpp"

namespace ringside::simulator {
namespace {

struct Options {
  std::uint64_t seed = 1, count = 0, seconds = 0, faults = 0;
  bool log = false, traces = false, goes_on = false, brief = false, speed = false, year = false,
       sockets = false, items = false, outboxes = false;
};

// Leaves out each fault without which the check still fails, and prints the run that remains.
void print_shortened(Plan plan, const std::string& check, std::string report) {
  const std::size_t drawn = plan.faults.size();
  for (std::size_t i = drawn; i-- > 0;) {
    Plan shorter = plan;
    shorter.faults.erase(shorter.faults.begin() + static_cast<std::ptrdiff_t>(i));
    Outcome outcome = run_plan(shorter);
    if (!outcome.violations.contains(check)) continue;
    plan = std::move(shorter);
    report = outcome.violations[check];
  }
  std::cout << "with " << plan.faults.size() << " of its " << drawn << " faults:\n"
            << describe(plan) << '\n'
            << report;
}

void measure_speed() {
  constexpr Duration load = Plan::load_ends - Plan::load_begins;
  auto work = ~std::bitset<kinds_of_work>();
  for (const Work kind : {Work::few_writes, Work::little_memory, Work::moving_shards, Work::poison})
    work.reset(static_cast<std::size_t>(kind));
  std::vector<Outcome> runs;
  for (std::uint64_t seed = 1; seed <= 5; ++seed)
    runs.push_back(run_plan({.seed = seed,
                             .members = 5,
                             .workers = 2,
                             .keys = 30,
                             .tasks_a_second = 15,
                             .network = {1ms, 1 << 20},
                             .store_latency = 1ms,
                             .work = work}));
  std::ranges::sort(runs, {}, &Outcome::real_for_load);
  const Outcome& median = runs[runs.size() / 2];
  std::cout << "5 members, " << median.requests / (load / 1s)
            << " requests a second, all work but large values, poison and moving shards: "
            << load / median.real_for_load << " x faster than real time (median of 5)\n";
}

// Of all runs so far. A limit of real time would leave a busy machine with few seeds.
Duration processor_time() {
  rusage used{};
  ::getrusage(RUSAGE_CHILDREN, &used);
  return std::chrono::seconds(used.ru_utime.tv_sec + used.ru_stime.tv_sec);
}

// Returns whether all seeds have passed.
bool run_seeds(const Options& options) {
  const Instant began = Clock::now();
  const auto is_over = [&](std::uint64_t done) {
    if (options.seconds > 0 && processor_time() >= std::chrono::seconds(options.seconds)) return true;
    return options.count > 0 ? done == options.count : options.seconds == 0 && done == 1;
  };
  std::map<std::string, std::vector<std::uint64_t>> seeds_of;  // by check
  Outcome sum;
  bool has_passed = true;
  std::uint64_t done = 0;
  for (std::uint64_t seed = options.seed; !is_over(done) && (has_passed || options.goes_on); ++seed) {
    const Plan plan = options.year       ? draw_year(seed)
                      : options.sockets  ? draw_sockets(seed)
                      : options.items    ? draw_items(seed)
                      : options.outboxes ? draw_long_outboxes(seed)
                                         : draw_plan(seed);
    if (plan.faults.size() < options.faults) continue;
    ++done;
    const Outcome outcome = run_plan(plan, options.log);
    sum.simulated += outcome.simulated;
    sum.requests += outcome.requests;
    if (options.traces) std::cout << "trace of seed " << plan.seed << ": " << hex(outcome.trace, 16) << '\n';
    for (const auto& [check, report] : outcome.violations) {
      seeds_of[check].push_back(plan.seed);
      std::cout << "seed " << plan.seed << " violates " << check << ' ' << report.substr(0, report.find('\n'))
                << '\n';
      if (options.log)
        std::cout << describe(plan) << '\n' << report;
      else if (!options.brief)
        print_shortened(plan, check, report);
      has_passed = false;
    }
  }
  std::cout << done << " seeds, " << sum.requests << " requests, " << sum.simulated / 1s
            << " simulated seconds in " << (Clock::now() - began) / 1s << " s\n";
  for (const auto& [check, seeds] : seeds_of)
    std::cout << "FAILED: " << check << " in " << seeds.size() << " seeds, first in " << seeds.front()
              << '\n';
  return has_passed;
}

}  // namespace
}  // namespace ringside::simulator

int main(int argc, char** argv) try {
  namespace po = boost::program_options;
  ringside::simulator::Options options;
  po::options_description flags(
      "Runs whole daemons in virtual time. The exit code is 1 if a check fails.\nOptions");
  auto add = flags.add_options();
  add("help", "print this text");
  add("seed", po::value(&options.seed), "the first seed (1)");
  add("count", po::value(&options.count), "run at most this many seeds (1, or no limit with --seconds)");
  add("seconds", po::value(&options.seconds), "begin no seed after this much processor time");
  add("faults", po::value(&options.faults), "skip the seeds that have fewer faults (0 to 12)");
  add("go-on", po::bool_switch(&options.goes_on), "go on after a seed that has failed");
  add("brief", po::bool_switch(&options.brief), "print only one line for a failure");
  add("log", po::bool_switch(&options.log), "print the members' logs, and a failure with all its faults");
  add("traces", po::bool_switch(&options.traces), "print the hash of each run");
  add("year", po::bool_switch(&options.year),
      "each seed runs only a daily job, through a year with restarts");
  add("sockets", po::bool_switch(&options.sockets), "each seed has only rooms with sockets as its work");
  add("items", po::bool_switch(&options.items), "each seed has items and steps besides its other work");
  add("outboxes", po::bool_switch(&options.outboxes), "each seed has long outboxes besides its other work");
  add("speed", po::bool_switch(&options.speed), "only measure how much faster than real time a cluster runs");
  po::variables_map given;
  po::store(po::command_line_parser(argc, argv).options(flags).positional({}).run(), given);
  po::notify(given);
  if (given.contains("help"))
    std::cout << flags;
  else if (options.speed)
    ringside::simulator::measure_speed();
  else if (!ringside::simulator::run_seeds(options))
    return 1;
  return 0;
} catch (const std::exception& error) {
  std::cerr << "ringside_simulator: " << error.what() << '\n';
  return 2;
}

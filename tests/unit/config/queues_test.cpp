// The option `queues`: valid values, errors, and output that is parsed back to the same value.
#include "daemon/config/queues.hpp"

#include <catch2/catch.hpp>

#include "daemon/config/show.hpp"
#include "daemon/config/sources.hpp"

namespace ringside::queues_test {
namespace {

using namespace std::chrono_literals;

TEST_CASE("the first entry of `queues` that matches applies, and the printed form parses to the same value") {
  config::Config settings;
  REQUIRE_FALSE(config::assign(
      *config::find_option("queues"), settings,
      R"([{match: "export:big", rate: 5/s}, {match: "export:*", concurrency: 5, rate: 100/1m}, {match: "*", concurrency: 1}])"));
  const config::QueueLimits& all = settings.queues;
  CHECK(all == config::QueueLimits{{"export:big", 0, 5, 1s}, {"export:*", 5, 100, 1min}, {"*", 1}});
  CHECK(config::find_queue_limit(&all, "export:big") == &all[0]);
  CHECK(config::find_queue_limit(&all, "export:bigger") == &all[1]);
  CHECK(config::find_queue_limit(&all, "export") == &all[2]);
  CHECK(config::find_queue_limit(&all, "ringside:alarms") == nullptr);

  const auto again = config::load(std::vector<std::string>{"-c", "shown.yaml"}, {}, [&](const std::string&) {
    config::Loaded loaded;
    loaded.config.queues = all;
    return Result<std::string>(config::show(loaded, false));
  });
  REQUIRE(again.has_value());
  CHECK(again->config.queues == all);
}

TEST_CASE("a mistake in `queues` gets one error that says what to do") {
  const auto [text, error] = GENERATE(table<std::string, std::string>({
      {"{match: a}", "expected a list of limits"},
      {"[{concurrency: 1}]", "has no match"},
      {"[{match: a}]", "has neither a concurrency nor a rate"},
      {"[{match: 'a*b', concurrency: 1}]", "a prefix followed by *"},
      {"[{match: /emails, concurrency: 1}]", "without slashes"},
      {"[{match: 'ringside:alarms', concurrency: 1}]", "own queues cannot be limited"},
      {"[{match: a, concurrency: 0}]", "ringside queues --pause"},
      {"[{match: a, rate: 100}]", "e.g. 100/1m"},
      {"[{match: a, rate: 1/0s}]", "e.g. 100/1m"},
      {"[{match: a, rate: 1/2d}]", "up to 24h"},
      {"[{match: a, rate: 1/1s}, {match: a, concurrency: 1}]", "merge the two entries"},
      {"[{match: 'a*', rate: 1/1s}, {match: 'ab*', concurrency: 1}]", "move it above"},
  }));
  const auto problems = config::read_yaml("f", "queues: " + text).problems;
  REQUIRE(problems.size() == 1);
  CHECK_THAT(config::render_problem(problems.front()), Catch::Contains(error));
}

}  // namespace
}  // namespace ringside::queues_test

// Which loads count as requests piling up in the app.
#include "daemon/control/app/pile_up.hpp"

#include <catch2/catch.hpp>

namespace ringside::pile_up_test {
namespace {

using namespace std::chrono_literals;

struct Responses {
  int per_second;
  Millis time;
};

struct LoadedApp {
  LoadedApp() { detector.on_sample(now, {}); }

  void run(std::chrono::seconds length, std::int64_t open, const std::vector<Responses>& mix) {
    for (const Instant end = now + length; now < end;) {
      for (const Responses& each : mix)
        for (int i = 0; i < each.per_second; ++i) times.observe(each.time);
      control::AppLoad load{.open = open, .response_us = times.sum_us()};
      for (std::size_t i = 0; i < load.responses.size(); ++i) load.responses[i] = times.count(i);
      changes += detector.on_sample(now += 1s, load);
    }
  }

  Instant now{1h};
  obs::Histogram times;
  control::PileUpDetector detector;
  int changes = 0;
};

}  // namespace

TEST_CASE_METHOD(LoadedApp, "a queue in the app is reported once, until a minute after it has gone") {
  if (GENERATE(true, false))
    run(30s, 1, {{10, 100ms}});
  else  // overloaded from the start
    run(1s, 64, {{4, 100ms}, {36, 600ms}});
  run(4s, 64, {{40, 1600ms}});
  CHECK(changes == 0);
  run(1h, 64, {{40, 1600ms}});
  CHECK((changes == 1 && detector.found() == control::PileUp{64, 4}));
  run(50s, 1, {{10, 100ms}});
  CHECK(detector.found());
  run(20s, 1, {{10, 100ms}});
  CHECK((changes == 2 && !detector.found()));
}

TEST_CASE_METHOD(LoadedApp, "many open requests are no pile-up unless they slow each other down") {
  SECTION("an app that handles them concurrently") {
    run(30s, 1, {{2, 500ms}});
    run(5min, 500, {{1000, 600ms}});
  }
  SECTION("slow requests after fast ones") {
    run(30s, 0, {{100, 2ms}});
    run(5min, 200, {{100, 2s}});
  }
  SECTION("long polls, with and without other requests") {
    run(30s, 1, {{50, 20ms}});
    run(5min, 3000, {{50, 20ms}, {100, 30s}});
    run(5min, 300, {{10, 30s}});
  }
  SECTION("requests that never end") {
    run(30s, 1, {{50, 20ms}});
    run(5min, 300, {});
  }
  SECTION("short bursts") {
    for (int i = 0; i < 20; ++i) {
      run(5s, 1, {{10, 100ms}});
      run(3s, 64, {{40, 1600ms}});
    }
  }
  CHECK(changes == 0);
}

}  // namespace ringside::pile_up_test

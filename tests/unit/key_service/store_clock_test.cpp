// KeyService::now() follows the store's clock.
#include <catch2/catch.hpp>

#include "daemon/key_service/key_service.hpp"
#include "daemon/net/clock.hpp"

namespace ringside::store_clock_test {
namespace {

using namespace std::chrono_literals;

struct Service {
  // Reports a measurement that proves a lead between `least` and `most`.
  void measure(Millis least, Millis most) {
    const Instant asked(1h);
    service.set_clock(WallTime(1h + most), asked, asked + (most - least));
  }
  // The wall clock minus the steady one. It is exact if the lead is a whole number of milliseconds.
  [[nodiscard]] Millis lead() const {
    const Now now = service.now();
    return now.wall.time_since_epoch() - std::chrono::floor<Millis>(now.steady.time_since_epoch());
  }
  [[nodiscard]] bool shows_the_hosts_time() const {
    const WallTime before = net::wall_now(), shown = service.now().wall;
    return before - 1min < shown && shown < net::wall_now() + 1min;
  }

  obs::StateMetrics metrics;
  keys::KeyService service{{}, metrics, 1, 1};
};

}  // namespace

TEST_CASE_METHOD(Service, "the host's clock applies until a measurement contradicts it") {
  CHECK(shows_the_hosts_time());
  const Millis own = lead();
  SECTION("the measurement is too coarse") {
    measure(own - 1h, own + 2h);
    CHECK(shows_the_hosts_time());
  }
  SECTION("the store is ahead") {
    measure(own + 1h, own + 2h);
    CHECK(lead() == own + 1h);
  }
  SECTION("the store is behind") {
    measure(own - 2h, own - 1h);
    CHECK(lead() == own - 1h);
  }
}

TEST_CASE_METHOD(Service, "the clock moves only as far as a measurement requires") {
  struct Step {
    Millis least, most, lead;
  };
  for (const auto& [least, most, expected] : {Step{1000ms, 1000ms, 1000ms},
                                              {990ms, 1030ms, 1000ms},
                                              {0ms, 3000ms, 1000ms},
                                              {1005ms, 1030ms, 1005ms},
                                              {990ms, 1002ms, 1002ms},
                                              {600s, 601s, 600s},
                                              {10s, 11s, 11s}}) {
    measure(least, most);
    CHECK(lead().count() == expected.count());
  }
}

}  // namespace ringside::store_clock_test

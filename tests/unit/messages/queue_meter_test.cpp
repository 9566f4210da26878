// The rates that GET /v1/queues shows.
#include "daemon/messages/model/queue_meter.hpp"

#include <catch2/catch.hpp>

#include "daemon/messages/limits.hpp"

namespace ringside::queue_meter_test {
namespace {

using namespace std::chrono_literals;
using namespace messages;

constexpr Instant start{1h};

TEST_CASE("a meter counts the last minute, and forgets idle queues", "[permits]") {
  QueueMeter meter;
  for (int second = 0; second < 90; ++second) meter.count_start("q", start + second * 1s);
  meter.throttle("slow", start + 10min, start + 90s);
  CHECK(to_string(meter.read(start + 90s)) == "q 60 0\nslow 0 510000\n");
  CHECK(to_string(meter.read(start + 5min)) == "slow 0 300000\n");
  CHECK(meter.read(start + 10min).empty());
}

TEST_CASE("a meter's memory is limited", "[permits]") {
  QueueMeter meter;
  for (std::size_t queue = 0; queue <= limits::metered_queues; ++queue)
    meter.count_start(std::to_string(queue), start);
  CHECK(meter.read(start).size() == limits::metered_queues);
}

TEST_CASE("the measurements of several members add up", "[permits]") {
  CHECK(to_string(parse_queue_activities("a 1 0\nb 2 500\nb 3 100\n")) == "a 1 0\nb 5 500\n");
}

}  // namespace
}  // namespace ringside::queue_meter_test

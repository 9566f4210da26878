#include "daemon/base/text.hpp"
#include "tests/unit/stages/rig.hpp"

namespace timing_test {

using namespace stages_rig;

namespace {

api::Stats stats_of(const Rig& rig, std::optional<api::KeyInquiry> inquiry = {}) {
  api::Stats stats;
  stats.inquiry = std::move(inquiry);
  rig.load.add_to(stats, Clock::now());
  return stats;
}

api::KeyLoad load_of(const Rig& rig, const std::string& key = "k") {
  const auto loads = stats_of(rig, api::KeyInquiry{key}).key_loads;
  return loads.empty() ? api::KeyLoad{} : loads.begin()->second;
}

// The names in Server-Timing, as in "turn app ringside".
std::string names_of_times(const Caller& caller) {
  std::string names;
  for (const std::string& entry : split(caller["Server-Timing"], ','))
    names += entry.substr(0, entry.find(';'));
  return names;
}

}  // namespace

TEST_CASE("a key shows its open requests by their steps, and counts each request once") {
  Rig rig([](Config& config) {
    with_store(config);
    config.observability.server_timing = true;
  });
  Caller &writer = rig.send({.path = "/1?token=secret"}), &reader = rig.send({.path = "/2"});
  rig.send({.path = "/3"});
  rig.send({.key = "other"});
  rig.at(0).respond(200, {{"Ringside-State", "1"}});
  rig.poll();
  const auto open = stats_of(rig, api::KeyInquiry{"k"}).inquiry->requests;
  REQUIRE(open.size() == 3);
  CHECK(open[0].path == "/1");
  CHECK(std::tuple(open[0].step, open[1].step, open[2].step) ==
        std::tuple(obs::Step::commit, obs::Step::app, obs::Step::turn));
  CHECK(std::tuple(load_of(rig).times.requests, load_of(rig).running, load_of(rig).waiting) ==
        std::tuple(3U, 2U, 1U));
  CHECK(rig.metrics.turn_waiting.value() == 1);

  rig.serve_writes();
  for (const std::size_t attempt : {1U, 2U, 3U}) rig.at(attempt).respond();
  CHECK(names_of_times(writer) == "turn app commit ringside");  // it has waited for the value
  CHECK(names_of_times(reader) == "turn app ringside");
  CHECK(std::tuple(load_of(rig).times.requests, load_of(rig).running, load_of(rig).waiting) ==
        std::tuple(3U, 0U, 0U));
  CHECK(rig.held() == "");
}

TEST_CASE("the wait for a slot at the app is no wait for a turn") {
  Rig rig([](Config& config) {
    config.app.max_concurrency = 1;
    config.observability.server_timing = true;
  });
  Caller &first = rig.send({.key = "other"}), &second = rig.send();
  CHECK(load_of(rig).waiting == 1);
  CHECK(rig.metrics.turn_waiting.value() == 0);
  rig.at(0).respond();
  rig.at(1).respond();
  CHECK(names_of_times(first) == "app ringside");
  CHECK(names_of_times(second) == "queue app ringside");
  CHECK(load_of(rig).times.waited > Duration::zero());
}

TEST_CASE("a response's body counts for its key only with turn: body") {
  const bool holds_key = GENERATE(false, true);
  Rig rig(with_turns);
  rig.send({.fields = holds_key ? Fields{{"Ringside-Turn", "body"}} : Fields{}, .from_peer = true});
  rig.at(0).begin();
  CHECK(load_of(rig).running == (holds_key ? 1U : 0U));
  rig.at(0).end();
  CHECK(load_of(rig).times.requests == 1);
}

TEST_CASE(
    "the commit of a request with turn: body ends with the store's answer, even if the client has left") {
  Rig rig(with_store);
  rig.send({.fields = {{"Ringside-Turn", "body"}}, .from_peer = true}).exchange.leave();
  rig.at(0).begin(200, {{"Ringside-State", "1"}});
  rig.serve_writes();
  CHECK(stats_of(rig, api::KeyInquiry{"k"}).inquiry->requests.at(0).step == obs::Step::response);
}

TEST_CASE("a repeat that waits for its own body does not wait for the turn") {
  Rig rig([](Config& config) {
    with_store(config);
    config.forward.retry.buffer = 1;
  });
  const Fields id{{"Idempotency-Key", "1"}};
  rig.send({.fields = id, .body = "a"});
  rig.at(0).respond();
  rig.serve_writes();
  rig.send({.fields = id, .body = "a", .missing = 1});
  CHECK(stats_of(rig, api::KeyInquiry{"k"}).inquiry->requests.at(0).step == obs::Step::body);
  CHECK(rig.metrics.turn_waiting.value() == 0);
}

TEST_CASE("event streams, refused requests and requests for other members do not count for a key") {
  Rig rig([](Config& config) {
    with_turns(config);
    config.forward.queue_per_key = 1;
  });
  rig.send({.method = "GET", .fields = {{"Accept", "text/event-stream"}}});
  CHECK(load_of(rig).times.requests == 0);
  rig.send();
  rig.send();
  CHECK(rig.send().status / 100 != 2);
  CHECK(load_of(rig).times.requests == 2);
  rig.set_ring("b");  // the waiting request moves
  CHECK(load_of(rig).times.requests == 1);
  CHECK(rig.metrics.turn_waiting.value() == 0);
}

}  // namespace timing_test

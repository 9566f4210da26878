#include "tests/unit/stages/rig.hpp"

namespace app_slot_test {

using namespace stages_rig;

void with_one_slot(Config& config) {
  config.app.max_concurrency = config.app.queue = 1;
}

TEST_CASE("after the app has refused a connection, requests wait until it is back or their key moves") {
  Rig rig;
  rig.send({.path = "/1", .body = "one"});
  rig.at(0).detach().app_unreachable("refused", true);
  rig.send({.path = "/2"});
  rig.send({.path = "/3"}).exchange.leave();
  CHECK(rig.held() == "await_app=2 at_app=2");
  SECTION("the app is back") {
    rig.set_app(api::AppState::up);
    CHECK(rig.sent() == "app/1 app/1 app/2");
    CHECK(rig.held() == "requests=2 at_app=2");
  }
  SECTION("the key moves") {
    rig.set_ring("b");
    CHECK(rig.sent() == "app/1 b/1 b/2");
    CHECK(rig.held() == "requests=2");
  }
  CHECK(rig.at(1).body == "one");
}

TEST_CASE("the end of a move takes the reserve, or waits for a slot until the app stops answering") {
  Rig rig([](Config& config) {
    with_one_slot(config);
    config.forward.queue_wait = 1ms;
  });
  const auto end_move = [&rig](std::string_view path) -> Caller& {
    return rig.send_own({.key = path,
                         .method = "DELETE",
                         .target = path,
                         .slot_wait = 1s,
                         .completes_move = true,
                         .here_only = true});
  };
  rig.send({.path = "/call"});
  end_move("/1");
  end_move("/2");
  const Instant began = Clock::now();
  const Caller& last = end_move("/3");
  CHECK(rig.sent() == "app/call app/1");
  rig.at(1).respond();
  rig.run_until([&] { return last.status != 0; });
  CHECK(Clock::now() - began >= 2s);
  CHECK(last["Ringside-Error"] == "overloaded");
  CHECK(rig.sent() == "app/call app/1 app/2");
  rig.at(0).respond();
  rig.at(2).respond();
  CHECK(rig.held() == "");
  CHECK(rig.context.key_move_requests_at_app == 0);
}

TEST_CASE("a slot at the app passes to the next request at the end of the response") {
  Rig rig(with_one_slot);
  rig.send({.path = "/1"});
  rig.send({.path = "/2"});
  CHECK(rig.send({.path = "/3"})["Ringside-Error"] == "overloaded");
  CHECK(rig.held() == "requests=2 await_slot=1 slots=1 at_app=2");
  rig.tries[0].begin();
  CHECK(rig.metrics.app_queue.value() == 1);
  rig.tries[0].end();
  CHECK(rig.sent() == "app/1 app/2");
  rig.at(1).respond();
  CHECK(rig.held() == "");
}

TEST_CASE("a request gives back its slot when it goes to another member or waits for the app") {
  Rig rig(with_one_slot);
  rig.send({.path = "/1"});
  SECTION("its key has moved while it waited for the slot") {
    rig.send({.path = "/2"});
    rig.set_ring("b");
    rig.at(0).respond();
    CHECK(rig.sent() == "app/1 b/2");
    CHECK(rig.held() == "requests=1");
  }
  SECTION("the app restarts") {
    rig.at(0).detach().app_unreachable("refused", true);
    CHECK(rig.held() == "await_app=1 at_app=1");
  }
}

TEST_CASE("a request counts towards forward.queue_per_key until the head of its response") {
  Rig rig([](Config& config) { config.forward.queue_per_key = 1; });
  rig.send({.path = "/1"});
  CHECK(rig.send({.path = "/2"})["Ringside-Error"] == "key_queue_full");
  rig.send({.key = "other", .path = "/3"});
  rig.at(0).begin();
  rig.send({.path = "/4"});
  CHECK(rig.sent() == "app/1 app/3 app/4");
}

TEST_CASE("a burst of requests for event streams waits for its share, and leaves a slot to others") {
  Rig rig([](Config& config) {
    config.app.max_concurrency = 2;
    config.app.queue = 1;
    config.forward.queue_wait = 1ms;
  });
  const Ask events{.method = "GET", .path = "/e", .fields = {{"Accept", "text/event-stream"}}};
  for (int i = 0; i < 4; ++i) rig.send(events);
  rig.send(events).exchange.leave();
  rig.send({.path = "/short"});
  CHECK(rig.sent() == "app/e app/short");
  CHECK(rig.metrics.app_queue.value() == 3);
  Caller& impatient = rig.send();
  rig.run_until([&] { return impatient.ended; });
  rig.at(0).respond();
  for (std::size_t i = 2; i < 5; ++i) {
    rig.run_until([&] { return rig.tries.size() > i; });
    rig.at(i).respond();
  }
  rig.at(1).respond();
  CHECK(rig.held() == "");
}

// Like an HTTP/2 stream, the rig's attempts cannot be half-closed.
TEST_CASE("a complete request keeps its slot after its client has left, until the app answers") {
  Rig rig(with_one_slot);
  rig.send().exchange.leave();
  CHECK(rig.held() == "requests=1 slots=1 at_app=1");
  rig.at(0).respond();
  CHECK(rig.held() == "");
}

TEST_CASE("a call that has just been given its turn doesn't cost requests the last slot") {
  Rig rig([](Config& config) {
    with_store(config);
    config.app.max_concurrency = 3;
  });
  const std::string id = to_string(keys::delivery_id(rig.service.now().wall, "sender", rig.context.rng));
  rig.send_own({.key = "sender", .method = "POST", .target = "/job", .delivery = id, .receiver = "job"});
  const std::string chain = rig.at(0)["Ringside-Call-Chain"];
  const auto call = [&](const char* key) {
    rig.send({.key = key, .path = "/call", .fields = {{"Ringside-Call-Chain", chain}}});
  };
  call("running");
  call("queued");
  rig.answers_reads = false;
  call("loading");

  // The row arrives, and the call's deadlock check runs before the worker has heard of that.
  net::Timer store(rig.context.timers, [&] {
    rig.answers_reads = true;
    rig.serve_reads();
  });
  store.at(Clock::now() - 1s);
  for (const Instant check = Clock::now() + limits::deadlock_check_usual; Clock::now() <= check;) continue;
  rig.run_until([&] { return rig.answers_reads; });
  rig.send({.path = "/request"});
  CHECK(rig.sent() == "app/job app/call app/request");
}

TEST_CASE("once a slow page has been asked for an event stream, such requests keep their slots") {
  Rig rig([](Config& config) { config.app.max_concurrency = 2; });
  const Ask events{.method = "GET", .path = "/e", .fields = {{"Accept", "text/event-stream"}}};
  Caller& first = rig.send(events);
  rig.send(events);
  const int leaves_after = GENERATE(0, 1, 2);  // this many requests have reached the app; 0: never
  if (leaves_after == 1) first.exchange.leave();
  rig.run_until([&] { return rig.tries.size() == 2; });
  if (leaves_after == 2) first.exchange.leave();
  REQUIRE_FALSE(rig.tries[0].aborted);
  rig.at(0).respond();
  rig.send(events);
  bool has_waited = false;
  net::Timer timer(rig.context.timers, [&] { has_waited = true; });
  timer.after(limits::stream_grace * 3 / 2);
  rig.run_until([&] { return has_waited; });
  CHECK(rig.tries.size() == 2);
  rig.at(1).respond();
  rig.run_until([&] { return rig.tries.size() == 3; });
}

TEST_CASE("the end of an event stream's request whose client has left is no timeout of the app") {
  Rig rig([](Config& config) {
    with_one_slot(config);
    config.forward.timeout = 100ms;
  });
  rig.send({.method = "GET", .fields = {{"Accept", "text/event-stream"}}}).exchange.leave();
  rig.run_until([&] { return rig.tries[0].aborted; });
  CHECK(rig.metrics.app_timeouts.value() == 0);
}

TEST_CASE("the cancellation of a gRPC call reaches the app at once, and frees its slot") {
  Rig rig(with_one_slot);
  rig.send({.path = "/shop.Cart/Watch", .fields = {{"Content-Type", "application/grpc"}}}).exchange.leave();
  CHECK(rig.tries[0].aborted);
  CHECK(rig.held() == "");
}

TEST_CASE("uploads that fill their share keep no event stream out") {
  Rig rig([](Config& config) { config.app.max_concurrency = 2; });
  rig.send({.path = "/upload", .missing = limits::replay_bytes + 1});
  rig.send({.method = "GET", .path = "/e", .fields = {{"Accept", "text/event-stream"}}});
  CHECK(rig.sent() == "app/upload app/e");
}

}  // namespace app_slot_test

// The start and end of a control plane: addresses, seeds that do not respond, phases,
// leaving.
#include <catch2/catch.hpp>

#include "daemon/base/limits.hpp"
#include "daemon/control/membership/address_keeper.hpp"
#include "daemon/control/view_maker.hpp"
#include "tests/support/reserved_port.hpp"
#include "tests/unit/control/control_support.hpp"

namespace ringside::control::test::start_test {
namespace {

using api::Phase;
using ringpop::Status;

TEST_CASE("the error for a port in use names the address, the option and the remedy") {
  boost::asio::io_context io{1};
  const TestNode first(io, quick_config("a"));
  auto config = quick_config("b");
  config.listen.peer = first.address;
  const TestNode second(io, config);
  CHECK_THAT(second.error, Catch::Contains("cannot listen on " + first.address) &&
                               Catch::Contains("listen.peer") && Catch::Contains("already in use") &&
                               Catch::Contains("another ringside"));
}

TEST_CASE("the advertised address is the configured one, else the listening one, else one of this host") {
  const Address listening{"127.0.0.1", 7601, {}};
  const auto text = [](const Result<Address, std::string>& address) {
    return address ? address->to_string() : address.error();
  };
  CHECK(text(advertised_address("", listening, {})) == "127.0.0.1:7601");
  CHECK(text(advertised_address("10.1.2.3", listening, {})) == "10.1.2.3:7601");
  CHECK(text(advertised_address("10.1.2.3:99", listening, {})) == "10.1.2.3:99");
  CHECK(text(advertised_address("localhost:99", listening, {})) == "127.0.0.1:99");
  CHECK(text(advertised_address("", Address{"::1", 5, {}}, {})) == "[::1]:5");
  const Address any{"0.0.0.0", 7601, {}};
  CHECK(text(advertised_address("", any, {"a-name:1", "127.0.0.1:99"})) == "127.0.0.1:7601");
  for (const std::string bad :
       {"0.0.0.0:1", "unix:/tmp/x", "host:port", "no.such.name.invalid:1", "224.0.0.1:1", "169.254.0.9:1"})
    CHECK_THAT(text(advertised_address(bad, listening, {})),
               Catch::Contains("cannot advertise '" + bad.substr(0, 4)) && Catch::Contains("--advertise"));
}

TEST_CASE("the phase follows from the seeds, the members and leaving, and each reason names the remedy") {
  const PhaseInput ready{
      .round_done = true, .seeds_looked_up = true, .seeds = 2, .known = 2, .min_members = 2};
  CHECK(decide_phase(ready).phase == Phase::ready);
  CHECK(decide_phase(ready).reason.empty());
  struct Row {
    PhaseInput input;
    Phase phase;
    const char* says;
  };
  auto looking = ready, waiting = ready, few = ready, drained = ready, leaving = ready, kept = few,
       unanswered = ready, alone = ready, taken = ready;
  looking.seeds_looked_up = false;
  waiting.round_done = false;
  few.known = 1;
  drained.draining = leaving.draining = leaving.leaving = true;
  kept.known = 1;
  kept.was_ready = true;
  unanswered.joined = false;
  unanswered.last_error = "10.0.0.9:7601: connection refused";
  alone = unanswered;
  alone.may_be_alone = true;
  auto refused = unanswered, unlisted = unanswered;
  refused.turned_away = unlisted.lacks_own_record = true;
  taken.was_ready = true;
  taken.address_taken_by = "ringside[7]";
  for (const auto& [input, phase, says] :
       {Row{looking, Phase::joining, "looked up"}, Row{waiting, Phase::joining, "has not finished"},
        Row{few, Phase::joining, "1 of 2 members are known; start the others"},
        Row{drained, Phase::draining, "ringside drain --cancel"}, Row{leaving, Phase::draining, "leaving"},
        Row{unanswered, Phase::joining, "none of the 2 configured seeds"},
        Row{unanswered, Phase::joining, "10.0.0.9:7601: connection refused; start one"},
        Row{unanswered, Phase::joining, "join.alone"}, Row{alone, Phase::ready, ""},
        Row{refused, Phase::joining, "cluster key"},
        Row{unlisted, Phase::joining, "publishNotReadyAddresses"}, Row{taken, Phase::joining, "ringside[7]"},
        Row{kept, Phase::ready, ""}}) {
    CHECK(decide_phase(input).phase == phase);
    CHECK_THAT(decide_phase(input).reason, Catch::Contains(says));
  }
}

TEST_CASE("a node without seeds is ready at once and owns everything") {
  boost::asio::io_context io{1};
  TestNode node(io, quick_config("solo"));
  node.plane->set_api_listeners({"127.0.0.1:7600"});
  node.plane->start();
  REQUIRE(run_until(io, [&] { return node.view->phase == Phase::ready; }));
  CHECK(node.view->ring->servers().size() == 1);
  CHECK(node.view->name == "solo");
  CHECK(node.view->address == node.address);
  CHECK(node.view->api_listeners == std::vector<std::string>{"127.0.0.1:7600"});
  CHECK(node.view->boot_id.size() == 8);
  CHECK(node.view->members.at(0).self);
  CHECK(node.view->members.at(0).labels.empty());  // internal ones are not shown
  CHECK(node.metrics.members_alive.value() == 1);
  CHECK(node.metrics.ring_servers.value() == 1);
}

TEST_CASE("a node whose seeds do not answer is not ready and goes on trying, unless it may serve alone") {
  boost::asio::io_context io{1};
  const ringside::test::ReservedPort nobody;
  TestNode node(io, quick_config("early", {nobody.address()}));
  auto bold = quick_config("bold", {nobody.address()});
  bold.join.alone = true;
  TestNode alone(io, bold);
  node.plane->start();
  alone.plane->start();
  CHECK_THAT(node.view->phase_reason, Catch::Contains("join.seeds"));
  REQUIRE(run_until(io, [&] { return alone.view->phase == Phase::ready; }));
  CHECK(alone.view->ring->servers().size() == 1);
  CHECK(alone.metrics.ready.value() == 1);
  REQUIRE(run_until(io, [&] { return node.view->phase_reason.find(nobody.address()) != std::string::npos; }));
  CHECK(node.view->phase == Phase::joining);
  CHECK_THAT(node.view->phase_reason, Catch::Contains("connection refused") && Catch::Contains("join.alone"));
  CHECK(node.metrics.ready.value() == 0);

  auto late = quick_config("late");  // the seed starts late
  late.listen.peer = nobody.address();
  TestNode seed(io, late);
  REQUIRE(seed.error.empty());
  seed.plane->start();
  CHECK(run_until(io, [&] { return node.count(Status::alive) == 3 && seed.count(Status::alive) == 3; }, 15s));
  CHECK(node.view->phase == Phase::ready);
}

TEST_CASE("a first member that is in its own seed list becomes ready alone after a delay") {
  boost::asio::io_context io{1};
  const ringside::test::ReservedPort nobody, own;
  auto config = quick_config("first", {own.address(), nobody.address()});
  config.listen.peer = own.address();
  TestNode first(io, config);
  const Instant start = Clock::now();
  first.plane->start();
  REQUIRE(run_until(io, [&] { return first.view->phase == Phase::ready; }, 15s));
  CHECK(Clock::now() - start >= limits::first_member_time);

  config.join.seeds = {own.address()};  // no other seed to wait for
  first.plane->stop();
  TestNode only(io, config);
  only.plane->start();
  CHECK(run_until(io, [&] { return only.view->phase == Phase::ready; }, 2s));
}

TEST_CASE("with join.min_members a node is not ready before it knows that many members") {
  boost::asio::io_context io{1};
  auto config = quick_config("a");
  config.join.min_members = 2;
  TestNode a(io, config);
  a.plane->start();
  run_until(io, [&] { return a.view->phase == Phase::ready; }, 200ms);
  CHECK(a.view->phase == Phase::joining);
  CHECK_THAT(a.view->phase_reason, Catch::Contains("1 of 2 members are known"));
  auto other = quick_config("b", {a.address});
  other.join.min_members = 2;
  TestNode b(io, other);
  b.plane->start();
  CHECK(run_until(io, [&] { return a.view->phase == Phase::ready && b.view->phase == Phase::ready; }, 5s));
}

TEST_CASE("a node without an app is a member that owns no keys") {
  boost::asio::io_context io{1};
  TestNode a(io, quick_config("a"));
  a.plane->start();
  auto config = quick_config("router", {a.address});
  config.app.address.clear();
  TestNode router(io, config);
  router.plane->start();
  REQUIRE(run_until(
      io,
      [&] {
        return a.count(Status::leave) == 1 && router.count(Status::alive) == 1 &&
               router.view->phase == Phase::ready;
      },
      5s));
  REQUIRE(a.view->ring->servers().size() == 1);
  REQUIRE(router.view->ring->servers().size() == 1);
  CHECK(a.view->ring->servers()[0].name == "a");
  CHECK(router.view->ring->servers()[0].name == "a");
}

TEST_CASE("a node that leaves tells the others before it is done") {
  boost::asio::io_context io{1};
  TestNode a(io, quick_config("a"));
  a.plane->start();
  TestNode b(io, quick_config("b", {a.address}));
  b.plane->start();
  REQUIRE(run_until(io, [&] { return a.count(Status::alive) == 2 && b.count(Status::alive) == 2; }, 5s));
  b.plane->leave(30000ms);
  CHECK(b.exits == 0);
  REQUIRE(run_until(io, [&] { return b.exits > 0; }, 5s));
  CHECK(b.view->phase == Phase::draining);
  CHECK(a.count(Status::leave) == 1);
  CHECK(a.view->ring->servers().size() == 1);
}

TEST_CASE("a node alone leaves without waiting for others, and after stop nothing is called") {
  boost::asio::io_context io{1};
  auto config = quick_config("a");
  config.drain.notice = 0ms;
  config.gossip.period = 300ms;
  TestNode a(io, config);
  a.plane->start();
  REQUIRE(run_until(io, [&] { return a.view->phase == Phase::ready; }));
  const Instant start = Clock::now();
  a.plane->leave(30000ms);
  REQUIRE(run_until(io, [&] { return a.exits > 0; }, 5s));
  CHECK(Clock::now() - start <
        limits::leave_periods * config.gossip.period);  // the time that notifying others would take
  a.plane->stop();
  a.view = nullptr;
  io.restart();
  io.run();  // returns because no handler is pending
  CHECK(a.view == nullptr);
}

}  // namespace
}  // namespace ringside::control::test::start_test

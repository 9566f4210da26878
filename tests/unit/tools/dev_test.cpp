// The decisions of `ringside dev`: keys, lines, and what becomes of the nodes.
#include <catch2/catch.hpp>
#include <csignal>

#include "daemon/tools/dev_cluster.hpp"

namespace dev_test {

using namespace ringside;
using namespace std::chrono_literals;
using run::Child;
using tools::NodeState;
using tools::Operation;

namespace {

// Each input gives what is done for it, what is said left out.
struct Story {
  explicit Story(int nodes = 2) : core(nodes, 30s) {
    CHECK_FALSE(tell([&](auto& out) { core.start(out); }).empty());
  }

  template <class Input>
  std::string tell(const Input& input) {
    tools::DevOutbox out;
    input(out);
    std::string all;
    const auto add = [&](const std::string& text) { all += (all.empty() ? "" : ", ") + text; };
    const auto name = [](int node, Child child) {
      return (child == Child::daemon ? "d" : "a") + std::to_string(node);
    };
    for (const auto& action : out) {
      if (const auto* start = std::get_if<tools::StartChild>(&action))
        add("start " + name(start->node, start->child));
      if (const auto* sent = std::get_if<tools::SignalChild>(&action))
        add(name(sent->node, sent->child) + " " + std::to_string(sent->number));
      if (std::holds_alternative<tools::SwitchLoad>(action)) add(core.loading() ? "load" : "no load");
      if (std::holds_alternative<tools::Partition>(action)) {
        std::string side;
        for (const int node : core.partition()) side += " " + std::to_string(node);
        add(side.empty() ? "whole" : "cut" + side);
      }
      if (const auto* exit = std::get_if<run::Exit>(&action)) add("exit " + std::to_string(exit->code));
    }
    return all;
  }
  std::string order(Operation operation, int node = 0) {
    return tell([&](auto& out) { core.on_input(now, {operation, node}, out); });
  }
  std::string ends(int node, Child child, int code = 128 + SIGKILL) {
    return tell([&](auto& out) { core.on_ended(now, node, child, {code}, out); });
  }
  std::string after(Duration time) {
    now += time;
    return tell([&](auto& out) { core.on_deadline(now, out); });
  }
  [[nodiscard]] NodeState state(int node) const {
    return core.nodes()[static_cast<std::size_t>(node - 1)].state;
  }

  tools::DevCluster core;
  Instant now{1h};
};

}  // namespace

TEST_CASE("each operation has a key, and a word for lines") {
  for (const char key : std::string("kscphl+-q")) CHECK(tools::operation_of_key(key).has_value());
  for (const char key : std::string("xyz\x1b")) CHECK_FALSE(tools::operation_of_key(key).has_value());
  CHECK(*tools::parse_dev_input("kill 2") == tools::DevInput{Operation::kill, 2});
  CHECK(*tools::parse_dev_input("  continue  n3 ") == tools::DevInput{Operation::resume, 3});
  CHECK(*tools::parse_dev_input("quit") == tools::DevInput{Operation::quit, 0});
  CHECK(tools::parse_dev_input("kill").error() == "kill takes the number of one node");
  CHECK(tools::parse_dev_input("kill 1 2").error() == "kill takes the number of one node");
  CHECK(tools::parse_dev_input("kill 99").error() == "'99' is not the number of a node");
  CHECK(tools::parse_dev_input("quit 1").error() == "quit takes no argument");
  CHECK(tools::parse_dev_input("klil 1").error() ==
        "unknown command 'klil 1'; use kill N, stop N, continue N, partition N, heal, load, add, drain N, "
        "quit, status");
}

TEST_CASE("a killed node is started again by continue") {
  Story story;
  CHECK(story.order(Operation::kill, 2) == "d2 9, a2 9");
  CHECK(story.ends(2, Child::app).empty());
  CHECK(story.ends(2, Child::daemon).empty());
  CHECK(story.state(2) == NodeState::ended);
  CHECK(story.order(Operation::kill, 2).empty());
  CHECK(story.order(Operation::resume, 2) == "start d2, start a2");
  CHECK(story.state(2) == NodeState::running);
}

TEST_CASE("continue waits for the processes of a killed node to exit") {
  Story story;
  (void)story.order(Operation::kill, 2);
  const bool is_early = GENERATE(true, false);
  if (is_early) CHECK(story.order(Operation::resume, 2) == "d2 9, a2 9");
  (void)story.ends(2, Child::daemon);
  if (!is_early) CHECK(story.order(Operation::resume, 2) == "a2 9");
  SECTION("and then starts it") {
    CHECK(story.ends(2, Child::app) == "start d2, start a2");
    CHECK(story.state(2) == NodeState::running);
  }
  SECTION("unless it is killed again") {
    (void)story.order(Operation::kill, 2);
    CHECK(story.ends(2, Child::app).empty());
  }
  SECTION("or the user quits") {
    (void)story.order(Operation::quit);
    CHECK(story.ends(2, Child::app).empty());
  }
}

TEST_CASE("a stopped node goes on; inputs without a number are for the selected node") {
  Story story;
  story.core.select(2);
  CHECK(story.order(Operation::stop) == "d2 19, a2 19");
  CHECK(story.order(Operation::stop).empty());
  CHECK(story.order(Operation::resume) == "d2 18, a2 18");
  CHECK(story.state(2) == NodeState::running);
  story.core.select(3);  // there is none
  CHECK(story.core.selected() == 2);
}

TEST_CASE("nodes that are cut off one after the other are one side, until heal") {
  Story story(4);
  CHECK(story.order(Operation::heal).empty());
  CHECK(story.order(Operation::partition, 3) == "cut 3");
  CHECK(story.order(Operation::partition, 1) == "cut 1 3");
  CHECK(story.core.partition() == std::set<int>{1, 3});
  CHECK(story.order(Operation::heal) == "whole");
  CHECK(story.core.partition().empty());
}

TEST_CASE("draining ends the daemon first, then the app, and kills who takes too long") {
  Story story;
  CHECK(story.order(Operation::drain, 1) == "d1 15");
  CHECK(story.state(1) == NodeState::draining);
  CHECK(story.order(Operation::drain, 1).empty());
  CHECK(story.ends(1, Child::daemon, 0) == "a1 15");
  CHECK(story.after(29s).empty());
  CHECK(story.after(1s) == "a1 9");
  CHECK(story.ends(1, Child::app).empty());
  CHECK(story.state(1) == NodeState::ended);
  (void)story.order(Operation::stop, 2);
  CHECK(story.order(Operation::drain, 2) == "d2 18, a2 18, d2 15");
  CHECK(story.after(35s) == "d2 9, a2 9");
}

TEST_CASE("an app that ends by itself leaves its daemon alone, a daemon takes its app with it") {
  Story story;
  CHECK(story.ends(1, Child::app, 1).empty());
  CHECK(story.state(1) == NodeState::running);
  CHECK(story.order(Operation::resume, 1) == "start a1");
  CHECK(story.ends(1, Child::daemon, 1) == "a1 9");
  CHECK(story.ends(1, Child::app).empty());
  CHECK(story.state(1) == NodeState::ended);
}

TEST_CASE("nodes are added up to 32") {
  Story story(31);
  CHECK(story.order(Operation::add) == "start d32, start a32");
  CHECK(story.order(Operation::add).empty());
}

TEST_CASE("quit tells all to end, kills them after 3 s, and exits when the last is gone") {
  Story story;
  (void)story.order(Operation::stop, 2);
  (void)story.order(Operation::load);
  CHECK(story.order(Operation::quit) == "d1 15, a1 15, d2 15, a2 15, d2 18, a2 18, no load");
  CHECK(story.order(Operation::kill, 1).empty());
  CHECK(story.ends(1, Child::daemon, 0).empty());
  CHECK(story.ends(1, Child::app, 143).empty());
  CHECK(story.after(3s) == "d2 9, a2 9");
  CHECK(story.ends(2, Child::daemon).empty());
  CHECK(story.ends(2, Child::app) == "exit 0");
}

TEST_CASE("quit asked again does not wait, and exits at once where nothing runs") {
  Story story(1);
  (void)story.order(Operation::quit);
  CHECK(story.order(Operation::quit) == "d1 9, a1 9");
  Story dead(1);
  (void)dead.ends(1, Child::daemon);
  (void)dead.ends(1, Child::app);
  CHECK(dead.order(Operation::quit) == "exit 0");
}

}  // namespace dev_test

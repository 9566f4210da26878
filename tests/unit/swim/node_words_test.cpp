// Changes of a member's own labels and weight at run time.
#include "daemon/swim/member.hpp"
#include "daemon/swim/ring_input.hpp"
#include "tests/unit/swim/node_support.hpp"

namespace ringside::swim::node_words_test {
namespace {

Config named(std::string name) {
  Config config = quiet();
  config.name = std::move(name);
  return config;
}

std::string labels_of(const MemberRow& row) {
  std::string all;
  for (const auto& [key, value] : row.labels)
    if (key != "__nonce") all += (all.empty() ? "" : " ") + key + "=" + value;
  return all;
}

TEST_CASE("changed labels are announced with a higher incarnation, and unchanged ones are not announced") {
  Bench bench(named("a"));
  bench.join_cluster({"10.0.0.2:7601"});
  const auto before = bench.node.incarnation();
  bench.node.set_labels_and_weight(bench.now, {{"zone", "eu"}}, 1, bench.fresh());
  CHECK(bench.node.incarnation() > before);
  CHECK(labels_of(*bench.row(me)) == "__identity=a zone=eu");
  CHECK(bench.notices<MemberChanged>().size() == 1);
  CHECK(bench.notices<RingInputChanged>().empty());
  const auto told = std::get<ringpop::Ping>(bench.next_ping().body).changes;
  REQUIRE_FALSE(told.empty());
  CHECK(told.back().address == me);
  CHECK(told.back().labels == bench.row(me)->labels);

  const auto now = bench.node.incarnation();
  bench.node.set_labels_and_weight(bench.now, {{"zone", "eu"}}, 1, bench.fresh());
  CHECK(bench.node.incarnation() == now);
  CHECK(is_empty(bench.out));
}

TEST_CASE("a changed weight changes the ring on this node and on the nodes that receive it") {
  Bench bench(named("a"));
  bench.join_cluster({"10.0.0.2:7601"});
  bench.node.set_labels_and_weight(bench.now, {}, 3, bench.fresh());
  CHECK(bench.notices<RingInputChanged>().size() == 1);
  CHECK(bench.row(me)->weight == 3);

  Bench other(named("b"));
  other.join_cluster({"10.0.0.2:7601"});
  (void)other.ping({say("10.0.0.9:7601", Status::alive, today_ms, {{"__identity", "c"}})});
  (void)other.ping(
      {say("10.0.0.9:7601", Status::alive, today_ms + 1, {{"__identity", "c"}, {"__weight", "3"}})});
  CHECK(other.notices<RingInputChanged>().size() == 1);
  const auto servers = ring_servers(other.node.members());
  const auto found = std::ranges::find(servers, "c", &ring::Server::name);
  REQUIRE(found != servers.end());
  CHECK(found->weight == 3);
  bench.node.set_labels_and_weight(bench.now, {}, 1, bench.fresh());
  CHECK(labels_of(*bench.row(me)) == "__identity=a");
}

TEST_CASE("labels and weight that change while a member is out of the ring apply when it returns") {
  Bench bench(named("a"));
  bench.join_cluster({"10.0.0.2:7601"});
  bench.node.set_app(bench.now, App::down, bench.fresh());
  bench.node.set_labels_and_weight(bench.now, {{"zone", "eu"}}, 2, bench.fresh());
  CHECK(labels_of(*bench.row(me)) == "__app=down __identity=a __weight=2 zone=eu");
  CHECK(bench.notices<RingInputChanged>().empty());
  bench.pass(Millis(3000));
  bench.node.set_app(bench.now, App::ready, bench.fresh());
  CHECK(labels_of(*bench.row(me)) == "__identity=a __weight=2 zone=eu");
  CHECK(bench.status(me) == Status::alive);
}

TEST_CASE("an invalid weight counts as 1") {
  for (const char* text : {"", "0", "-1", "65", "x", "1e3", "99999999999999999999"})
    CHECK(weight_of({{weight_label, text}}) == 1);
  CHECK(weight_of({}) == 1);
  CHECK(weight_of({{weight_label, "64"}}) == 64);
}

}  // namespace
}  // namespace ringside::swim::node_words_test

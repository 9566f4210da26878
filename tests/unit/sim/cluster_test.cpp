// Whole clusters in virtual time: cold starts, deaths, returns, loss, cuts. Every run checks the invariants.
#include "tests/sim/cluster.hpp"

#include <algorithm>
#include <catch2/catch.hpp>
#include <map>
#include <set>

#include "daemon/sim/world.hpp"
#include "tests/sim/invariants.hpp"

namespace cluster_test {

using namespace ringside;
using namespace std::chrono_literals;
using ringpop::Status;
using sim::HostId;
using sim::World;

namespace {

// A world whose invariants are checked; no test may end with a violation.
struct Watched {
  explicit Watched(std::uint64_t seed) : world(seed), invariants(world) {}
  void check() {
    invariants.compare_views();
    for (const std::string& violation : invariants.violations()) FAIL_CHECK(violation);
  }
  [[nodiscard]] bool settle(Duration limit = 30s) {
    return world.run_until([&] { return world.converged(); }, limit);
  }
  // Returns the statuses that all other nodes have for an address.
  [[nodiscard]] std::set<std::optional<Status>> said_of(const std::string& address) const {
    std::set<std::optional<Status>> all;
    for (const HostId id : world.running()) {
      if (world.address(id) == address) continue;
      std::optional<Status> status;
      for (const auto& row : world.node(id).members()) {
        if (row.address == address) status = row.status;
      }
      all.insert(status);
    }
    return all;
  }
  World world;
  sim::Invariants invariants;
};

using Statuses = std::set<std::optional<Status>>;

std::map<std::string, std::string> owners_by_name(const World& world, HostId at) {
  const auto ring = ring_of(world, at);
  std::map<std::string, std::string> owners;
  for (int i = 0; i < 200; ++i) {
    const std::string key = "key-" + std::to_string(i);
    owners[key] = ring->server(*ring->owner(key)).name;
  }
  return owners;
}

// Starts ten nodes, lets them converge, and cuts the first `first` off from the others for `time`.
std::vector<HostId> split(World& world, std::size_t first, Duration time) {
  const auto hosts = sim::start_cluster(world, 10);
  REQUIRE(world.run_until([&] { return world.converged(); }, 30s));
  world.cut(std::span(hosts).first(first), std::span(hosts).subspan(first));
  world.run_for(time);
  return hosts;
}

void loss_soak(std::uint64_t seed, std::size_t nodes, std::uint32_t per_mille, Duration time) {
  INFO("seed " << seed);
  Watched w(seed);
  w.world.network().set_loss_per_mille(per_mille);
  sim::start_cluster(w.world, nodes);
  w.world.run_for(time);
  CHECK(w.invariants.wrongly_suspect() > 0);  // otherwise the loss has no effect
  w.world.network().set_loss_per_mille(0);
  w.world.run_for(10s);
  CHECK(w.world.converged());
  for (const HostId id : w.world.running()) CHECK(w.said_of(w.world.address(id)) == Statuses{Status::alive});
  w.check();
}

}  // namespace

TEST_CASE("clusters of 3, 5 and 30 agree after a cold start, and nobody was suspected on the way", "[sim]") {
  for (const std::size_t nodes : {3U, 5U, 30U}) {
    for (std::uint64_t seed = 1; seed <= 3; ++seed) {
      INFO(nodes << " nodes, seed " << seed);
      Watched w(seed);
      const auto hosts = sim::start_cluster(w.world, nodes);
      CHECK(w.settle(3s));
      const auto ring = ring_of(w.world, hosts.front());
      CHECK(ring->servers().size() == nodes);
      for (const HostId id : hosts) {
        CHECK(w.world.node(id).ready());
        CHECK(ring_of(w.world, id)->checksum() == ring->checksum());
        CHECK(w.world.node(id).checksum() == w.world.node(hosts.front()).checksum());
      }
      CHECK(w.invariants.wrongly_suspect() == 0);
      w.check();
    }
  }
}

TEST_CASE("two nodes that start at the same instant with each other as seeds converge", "[sim]") {
  for (std::uint64_t seed = 1; seed <= 10; ++seed) {
    INFO("seed " << seed);
    Watched w(seed);
    sim::start_cluster(w.world, 2, 0ms, 2);
    CHECK(w.settle(1s));
    w.check();
  }
}

TEST_CASE("nodes form one cluster when their seed starts last and has no seeds itself", "[sim]") {
  Watched w(5);
  std::vector<HostId> hosts;
  for (std::size_t i = 0; i < 4; ++i) hosts.push_back(w.world.add(sim::numbered_address(i), {}));
  for (std::size_t i = 1; i < 4; ++i) w.world.start(hosts[i], {sim::numbered_address(0)});
  w.world.run_for(20s);
  for (std::size_t i = 1; i < 4; ++i) CHECK(!w.world.node(hosts[i]).ready());
  w.world.start(hosts[0], {});
  CHECK(w.settle(40s));
  w.check();
}

// Each of them is also a helper for probes of the other one, and does not answer.
TEST_CASE("two of five members that are cut off together are faulty within 9 s", "[sim]") {
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    INFO("seed " << seed);
    Watched w(seed);
    const auto hosts = sim::start_cluster(w.world, 5);
    REQUIRE(w.settle());
    w.world.run_for(20s);
    const std::span all(hosts), rest = all.subspan(2);
    w.world.cut(all.first(1), all.subspan(1));
    w.world.cut(all.subspan(1, 1), rest);
    CHECK(w.world.run_until(
        [&] {
          return std::ranges::all_of(rest,
                                     [&](HostId id) { return ring_of(w.world, id)->servers().size() == 3; });
        },
        9s));
  }
}

TEST_CASE(
    "a killed node is faulty everywhere within the suspect time and two rounds, and nobody else ever is",
    "[sim]") {
  for (std::uint64_t seed = 1; seed <= 5; ++seed) {
    INFO("seed " << seed);
    Watched w(seed);
    const auto hosts = sim::start_cluster(w.world, 10);
    REQUIRE(w.settle());
    w.world.run_for(5s);
    const std::string gone = w.world.address(hosts[7]);
    const auto before = owners_by_name(w.world, hosts[0]);
    w.world.kill(hosts[7]);
    const bool faulty =
        w.world.run_until([&] { return w.said_of(gone) == Statuses{Status::faulty}; }, 5s + 2s);
    CHECK(faulty);
    CHECK(w.invariants.wrongly_faulty() == 0);
    CHECK(w.invariants.wrongly_suspect() == 0);
    for (const auto& [key, owner] : owners_by_name(w.world, hosts[0])) {
      const std::string was = before.at(key);
      CHECK((was == "node-7" ? owner != "node-7" : owner == was));
    }
    w.check();
  }
}

TEST_CASE("a node that restarts at the same address is alive everywhere, even if its clock is behind",
          "[sim]") {
  for (const Millis offset : {0ms, Millis(-48h)}) {
    Watched w(3);
    const auto hosts = sim::start_cluster(w.world, 6);
    REQUIRE(w.settle());
    w.world.kill(hosts[2]);
    w.world.run_for(10s);
    CHECK(w.said_of(w.world.address(hosts[2])) == Statuses{Status::faulty});
    w.world.set_clock_offset(hosts[2], offset);
    w.world.start(hosts[2], sim::first_addresses(3));
    CHECK(w.settle(5s));
    CHECK(w.said_of(w.world.address(hosts[2])) == Statuses{Status::alive});
    w.check();
  }
}

TEST_CASE("a node that restarts under its name at another address takes its place, and no key moves",
          "[sim]") {
  for (std::uint64_t seed = 1; seed <= 3; ++seed) {
    for (const Duration down : {Duration(300ms), Duration(20s)}) {
      INFO("seed " << seed << ", down for " << std::chrono::duration_cast<Millis>(down).count() << " ms");
      Watched w(seed);
      const auto hosts = sim::start_cluster(w.world, 8);
      REQUIRE(w.settle());
      w.world.run_for(5s);
      const auto before = owners_by_name(w.world, hosts[0]);
      const std::string old_address = w.world.address(hosts[4]);
      w.world.kill(hosts[4]);
      w.world.run_for(down);
      w.world.renumber(hosts[4], "10.7.7.7:9999");
      w.world.start(hosts[4], sim::first_addresses(3));
      // From here on, every node that has the new entry maps each key as before.
      const auto placed = [&] {
        bool all = true;
        for (const HostId id : w.world.running()) {
          const auto ring = ring_of(w.world, id);
          const auto server = ring->find_name("node-4");
          const bool has_new = server && ring->server(*server).address == "10.7.7.7:9999";
          // The node itself knows nobody until it has joined, and serves nobody either.
          if (has_new && w.world.node(id).ready()) CHECK((owners_by_name(w.world, id) == before));
          all = all && has_new;
        }
        return all;
      };
      CHECK(w.world.run_until(placed, 3s, 50ms));
      CHECK(w.settle(10s));
      CHECK(w.said_of(old_address) == Statuses{Status::faulty});
      CHECK(w.invariants.wrongly_faulty() == 0);
      w.check();
    }
  }
}

TEST_CASE("two halves that were cut for minutes and hold each other for faulty find together again",
          "[sim]") {
  for (std::uint64_t seed = 1; seed <= 5; ++seed) {
    INFO("seed " << seed);
    Watched w(seed);
    const auto hosts = split(w.world, 5, 120s);
    CHECK(ring_of(w.world, hosts.front())->servers().size() == 5);
    CHECK(ring_of(w.world, hosts.back())->servers().size() == 5);
    w.world.network().mend_all();
    // About three members check every 30 s; the first check causes refutations, a later one merges.
    CHECK(w.settle(180s));
    CHECK(ring_of(w.world, hosts[0])->servers().size() == 10);
  }
}

TEST_CASE("when two halves meet again, nobody loses a member of its own half on the word of the other",
          "[sim]") {
  for (std::uint64_t seed = 1; seed <= 10; ++seed) {
    INFO("seed " << seed);
    Watched w(seed);
    split(w.world, 4, seed % 2 == 0 ? 30s : 120s);
    w.world.network().mend_all();
    std::size_t lost = 0;
    w.world.on_notice = [&](HostId observer, const swim::Notice& notice) {
      const auto* change = std::get_if<swim::MemberChanged>(&notice);
      if (change == nullptr || change->after != Status::faulty) return;
      const auto subject = *w.world.running_at(change->address);
      if ((observer.value < 4) == (subject.value < 4)) ++lost;
    };
    CHECK(w.settle(180s));
    w.world.run_for(20s);
    CHECK(w.world.converged());
    CHECK(lost == 0);
  }
}

TEST_CASE("a node cut off for a minute is alive everywhere after 2 s in the median and 5 s at most",
          "[sim]") {
  std::vector<Duration> took;
  for (std::uint64_t seed = 1; seed <= 21; ++seed) {
    INFO("seed " << seed);
    Watched w(seed);
    const auto hosts = sim::start_cluster(w.world, 10);
    REQUIRE(w.settle());
    w.world.cut(std::span(hosts).last(1), std::span(hosts).first(9));
    w.world.run_for(60s);
    CHECK(w.said_of(w.world.address(hosts[9])) == Statuses{Status::faulty});
    w.world.network().mend_all();
    const auto before = w.world.elapsed();
    CHECK(w.world.run_until([&] { return w.world.converged(); }, 5s, 20ms));
    took.push_back(w.world.elapsed() - before);
    w.world.run_for(30s);
    CHECK(w.world.converged());  // and nobody is removed again
    w.check();
  }
  std::ranges::sort(took);
  CHECK(took[10] <= 2s);
}

TEST_CASE("a silent cut is detected by all nodes within 6.5 s on a fast network", "[sim]") {
  for (std::uint64_t seed = 1; seed <= 10; ++seed) {
    INFO("seed " << seed);
    Watched w(seed);
    const auto hosts = sim::start_cluster(w.world, 10);
    REQUIRE(w.settle());
    w.world.run_for(5s);
    w.world.cut(std::span(hosts).last(1), std::span(hosts).first(9));
    const std::string gone = w.world.address(hosts[9]);
    const auto known = [&] {
      return std::ranges::all_of(std::span(hosts).first(9), [&](HostId id) {
        const auto rows = w.world.node(id).members();
        return std::ranges::any_of(
            rows, [&](const auto& row) { return row.address == gone && row.status == Status::faulty; });
      });
    };
    CHECK(w.world.run_until(known, 6500ms, 20ms));
    w.check();
  }
}

TEST_CASE("thirty nodes that start within a second converge within another second", "[sim]") {
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    INFO("seed " << seed);
    Watched w(seed);
    sim::start_cluster(w.world, 30);
    CHECK(w.settle(1s));
    w.check();
  }
}

TEST_CASE("of two that live under one name exactly one stays in the ring, and takes over when the other dies",
          "[sim]") {
  for (std::uint64_t seed = 1; seed <= 10; ++seed) {
    INFO("seed " << seed);
    Watched w(seed);
    const auto hosts = sim::start_cluster(w.world, 5);
    REQUIRE(w.settle());
    swim::Config config;
    config.name = "node-2";
    const HostId twin = w.world.add("10.8.8.8:7601", config);
    w.world.start(twin, sim::first_addresses(3));
    w.world.run_for(15s);
    const auto in_ring = [&](HostId id) {
      const auto said = w.said_of(w.world.address(id));
      REQUIRE(said.size() == 1);
      return *said.begin() == Status::alive;
    };
    CHECK(in_ring(hosts[2]) != in_ring(twin));
    const HostId winner = in_ring(twin) ? twin : hosts[2];
    const HostId loser = winner == twin ? hosts[2] : twin;
    w.world.kill(winner);
    w.world.run_for(15s);
    CHECK(in_ring(loser));
    w.check();
  }
}

TEST_CASE("a minute of packet loss causes suspicions but leaves no live node faulty", "[sim]") {
  for (std::uint64_t seed = 1; seed <= 4; ++seed) loss_soak(seed, 8, 100, 60s);
}

TEST_CASE("an hour of 5 % loss leaves no live node faulty", "[.slow][sim]") {
  loss_soak(1, 16, 50, 3600s);
}

TEST_CASE("a short cut heals by itself: both sides ping each other again and agree", "[sim]") {
  Watched w(2);
  const auto hosts = sim::start_cluster(w.world, 8);
  REQUIRE(w.settle());
  const std::span<const HostId> all(hosts);
  w.world.cut(all.first(4), all.last(4));
  w.world.run_for(4s);  // less than the suspect time: nobody is faulty yet
  w.world.network().mend_all();
  CHECK(w.settle(20s));
  for (const HostId id : hosts) CHECK(w.said_of(w.world.address(id)) == Statuses{Status::alive});
  w.check();
}

TEST_CASE("during a long cut each side is a cluster of its own, and a one-way cut alone makes nobody faulty",
          "[sim]") {
  Watched w(2);
  const auto hosts = sim::start_cluster(w.world, 8);
  REQUIRE(w.settle());
  w.world.network().cut(hosts[0], hosts[1]);
  w.world.run_for(60s);
  CHECK(w.invariants.wrongly_faulty() == 0);
  CHECK(w.world.converged());
  w.world.network().mend_all();

  const std::span<const HostId> all(hosts);
  w.world.cut(all.first(4), all.last(4));
  w.world.run_for(60s);
  for (std::size_t i = 0; i < hosts.size(); ++i) {
    const auto ring = ring_of(w.world, hosts[i]);
    CHECK(ring->servers().size() == 4);
    CHECK(ring->checksum() == ring_of(w.world, hosts[i < 4 ? 0 : 4])->checksum());
  }
  w.check();
}

TEST_CASE("a frozen node is not faulty when it wakes in time, and comes back when it does not", "[sim]") {
  for (const Duration time : {Duration(3s), Duration(20s)}) {
    Watched w(6);
    const auto hosts = sim::start_cluster(w.world, 8);
    REQUIRE(w.settle());
    w.world.run_for(3s);
    w.world.freeze(hosts[3], time);
    w.world.run_for(time);
    CHECK((w.invariants.wrongly_faulty() > 0) == (time > 10s));
    CHECK(w.settle(10s));
    CHECK(w.said_of(w.world.address(hosts[3])) == Statuses{Status::alive});
    w.check();
  }
}

TEST_CASE("a node that leaves is out of every ring within two seconds and is not marked faulty", "[sim]") {
  Watched w(8);
  const auto hosts = sim::start_cluster(w.world, 10);
  REQUIRE(w.settle());
  w.world.leave(hosts[5]);
  const std::string gone = w.world.address(hosts[5]);
  CHECK(w.world.run_until([&] { return w.said_of(gone) == Statuses{Status::leave}; }, 2s));
  w.world.kill(hosts[5]);
  w.world.run_for(30s);
  CHECK(w.said_of(gone) == Statuses{Status::leave});
  w.check();
}

}  // namespace cluster_test

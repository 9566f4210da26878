// Which of its addresses a member advertises, and when it changes to another one.
#include "daemon/control/membership/address_keeper.hpp"

#include <catch2/catch.hpp>

namespace address_keeper_test {

using namespace ringside;
using namespace ringside::control;

namespace {

// A machine with these addresses; the routes are those of the real one, so no test depends on any.
struct Machine {
  explicit Machine(const std::string& now, bool chosen = true)
      : keeper(io, Address{now, 7601, {}}, chosen,
               {.members = [] { return std::vector<std::string>(); },
                .connected_at = [this] { return connected; },
                .move = [this](const std::string& address) { moves.push_back(address); },
                .own_hosts = [this] { return hosts; }}) {}
  boost::asio::io_context io;
  std::vector<std::string> hosts{"127.0.0.1", "10.1.0.5", "10.2.0.5"};
  std::vector<std::string> connected, moves;
  AddressKeeper keeper;
};

using Moves = std::vector<std::string>;

}  // namespace

TEST_CASE("a member advertises the local address that the seed list has for it") {
  Machine machine("10.1.0.5");
  machine.keeper.on_seeds({"10.2.0.4:7601", "10.2.0.5:7601"});
  CHECK(machine.moves == Moves{"10.2.0.5:7601"});
  machine.keeper.on_connected("10.1.0.5");  // the seed list takes precedence
  CHECK(machine.moves.size() == 1);
}

TEST_CASE("a member that is not in the seed list advertises the local address of its first connection") {
  Machine machine("10.1.0.5");
  machine.keeper.on_connected("10.9.0.1");   // not of this machine: behind address translation
  machine.keeper.on_connected("127.0.0.1");  // unreachable from other machines
  machine.keeper.on_connected("");
  CHECK(machine.moves.empty());
  machine.keeper.on_connected("10.2.0.5");
  CHECK(machine.moves == Moves{"10.2.0.5:7601"});
}

TEST_CASE("an unreachable address is replaced by one that has connections with other members") {
  Machine machine("10.1.0.5");
  machine.keeper.on_reachability_checked(false);
  CHECK(machine.moves.empty());  // no other address is available
  machine.connected = {"10.2.0.5"};
  machine.keeper.on_reachability_checked(false);
  CHECK(machine.moves == Moves{"10.2.0.5:7601"});
}

TEST_CASE("a configured address is never replaced") {
  Machine machine("10.1.0.5", false);
  machine.connected = {"10.2.0.5"};
  machine.keeper.on_seeds({"10.2.0.5:7601"});
  machine.keeper.on_connected("10.2.0.5");
  machine.keeper.on_reachability_checked(false);
  CHECK(machine.moves.empty());
}

TEST_CASE("own_hosts includes loopback, and host_towards finds the local address for a peer") {
  const auto hosts = own_hosts();
  CHECK(std::ranges::find(hosts, "127.0.0.1") != hosts.end());
  CHECK(host_towards({"a-name:1", "127.0.0.1:9"}) == "127.0.0.1");
  CHECK(!host_towards({"a-name:1"}));
}

}  // namespace address_keeper_test

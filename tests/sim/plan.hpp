// The faults of a run, as data. The seed first picks the kinds of faults in this run and their strength
// ("swarm testing": a run with all kinds at once hides the interaction of two faults). It then picks their
// times and hosts.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/time.hpp"
#include "daemon/swim/node.hpp"

namespace ringside::sim {

enum class FaultKind : std::uint8_t {
  loss,          // of messages, per mille
  delay,         // of every message
  duplicates,    // messages that arrive twice, per mille
  reorder,       // messages that arrive late, per mille
  resets,        // connections that break, per mille
  cut,           // one link, both ways
  one_way,       // one link, one way
  deaf,          // one host can send but receives nothing
  partition,     // one group of hosts is cut off from the rest
  stall,         // one host neither sends nor receives, but its timers run
  freeze,        // one host is paused
  slow,          // one host handles every event slowly
  crash,         // one host crashes and stays down until the end
  restart,       // one host stops and starts again
  move,          // the same, at another address
  clock,         // one wall clock steps
  mass_restart,  // all hosts restart within ten seconds
  flip_flop,     // one host is repeatedly cut off and reconnected
  churn,         // one leaves, a new one joins
  app,           // one app is down for a while
  power_cut,     // one host is without power for a while: connections are not refused
  refused,       // a firewall refuses connections between two hosts
  renumber,      // one running host gets another address, and its daemon notices after a while
  unreachable,   // one host can connect to all others, but they cannot connect to it
};
inline constexpr std::size_t fault_kinds = static_cast<std::size_t>(FaultKind::unreachable) + 1;
[[nodiscard]] std::string_view to_string(FaultKind kind);

struct Fault {
  FaultKind kind = FaultKind::loss;
  Duration at{}, lasts{};
  std::size_t who = 0, other = 0;  // hosts; for a partition, `who` is the size of the first side
  std::int64_t amount = 0;         // per mille, or milliseconds
};

struct Plan {
  std::size_t nodes = 0;
  swim::Config config;
  Duration chaos{};  // all faults have begun, and ended, by then
  std::vector<Fault> faults;
};

[[nodiscard]] Plan draw_plan(std::uint64_t seed);
[[nodiscard]] std::string describe(const Fault& fault);

}  // namespace ringside::sim

// What must hold in every run (numbered as in the fault catalogue's list of invariants):
//   1 no member's known incarnation ever falls;
//   2 equal membership means equal checksum, equal ring and equal owners;
//   5 only the node itself raises its incarnation.
// Invariants on the order of a member's states:
//   - within one incarnation a member never returns from a worse status to a better one;
//   - a tombstone does not bring a removed member back;
//   - a suspect does not become faulty before its timeout, unless its death is proved;
//   - a running incarnation is never proved dead, unless a firewall refused connections;
//   - a node reports every change of its ring.
// Invariants observes all notices; compare_views() checks the current state of all nodes.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "daemon/sim/world.hpp"

namespace ringside::sim {

class Invariants {
 public:
  explicit Invariants(World& world);  // sets the world's on_notice; must outlive its runs

  void compare_views();
  [[nodiscard]] const std::vector<std::string>& violations() const { return violations_; }
  // How often other nodes declared a running node suspect or faulty.
  [[nodiscard]] std::size_t wrongly_suspect() const { return wrongly_suspect_; }
  [[nodiscard]] std::size_t wrongly_faulty() const { return wrongly_faulty_; }

 private:
  void on_change(HostId observer, const swim::MemberChanged& change);
  void on_proof(HostId observer, const swim::DeathProved& proof);
  void on_ring(HostId observer);
  [[nodiscard]] std::uint32_t servers_checksum(HostId id) const;

  World& world_;
  using View = std::tuple<HostId, std::uint32_t, std::string>;  // observer, its life number, subject
  struct Known {
    std::int64_t incarnation = 0;
    ringpop::Status status = ringpop::Status::alive;
    Duration since{};  // when it got this status at this incarnation
  };
  void check_order(HostId observer, const std::string& what, const Known& known, const Known& now,
                   bool own_timer);
  std::map<View, Known> known_;
  std::map<View, std::int64_t> proved_;  // the incarnation
  std::map<std::pair<HostId, std::uint32_t>, std::uint32_t>
      rings_;                                // checksums at each node's last RingInputChanged
  std::map<std::string, std::int64_t> own_;  // each node's highest own incarnation
  std::vector<std::string> violations_;
  std::size_t wrongly_suspect_ = 0;
  std::size_t wrongly_faulty_ = 0;
};

}  // namespace ringside::sim

// Decides this node's phase. It serves nothing while joining, its keys when ready, and only the work it
// already has while draining. A pure function, so that the user-facing reasons are in one place and tested.
#pragma once

#include <cstddef>
#include <string>

#include "daemon/api/view.hpp"

namespace ringside::control {

struct PhaseInput {
  bool draining = false;
  bool leaving = false;            // permanently; implies draining
  bool was_ready = false;          // once ready, the node does not wait for seeds again
  std::string address_taken_by{};  // another process responds at the advertised address; empty: none
  bool round_done = false;         // a join round over all seeds has ended, or there was nobody to join
  bool seeds_looked_up = false;    // the seeds have been resolved at least once
  std::size_t seeds = 0;           // as configured
  // If there are seeds: one has responded, or they resolve only to this member.
  bool joined = true;
  // The member may serve although no seed responded: join.alone is set, or it is the cluster's first member.
  bool may_be_alone = false;
  std::string last_error{};  // why the last contacted seed did not respond; empty: unknown
  std::size_t known = 0;     // members that are not faulty, including this node
  int min_members = 1;
  std::string store_trouble{};  // why the store of the keys' state has not been reached yet; empty: it has
};
struct PhaseOutput {
  api::Phase phase = api::Phase::joining;
  std::string reason;  // one sentence with the remedy; empty when ready
};
[[nodiscard]] PhaseOutput judge_phase(const PhaseInput&);

}  // namespace ringside::control

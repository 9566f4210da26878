// Decides which of the processes that appear in socket registries are dead (decisions/0116). Pure.
//
// A wrong verdict only closes sockets, and doesn't violate any guarantee about state. So this class is
// simpler than ownership::LeaseArbiter, and uses longer timeouts.
//
// A key's socket registry is the stored list of its sockets. Each entry names the process that it depends on.
#pragma once

#include <map>
#include <span>

#include "daemon/sockets/model/output.hpp"

namespace ringside::sockets {

class ProcessWatch {
 public:
  // The signs of life of one process.
  struct LifeSigns {
    ProcessId process = 0;
    std::optional<std::int64_t> beat{};  // its lease's renewal counter; nullopt: no lease
    bool is_heard = false;               // gossip hasn't given up on the process
    bool is_foreign = false;             // its lease belongs to another cluster, so our gossip can't hear it
  };
  // What one sweep has observed.
  struct Round {
    std::vector<LifeSigns> others{};
    std::optional<std::int64_t> own_beat{};  // the renewal counter of this process's own lease
    bool has_suspects = false;  // this member suspects others, so it may be the one that is cut off
  };

  // Call once per limits::socket_sweep. Returns the processes that are considered dead.
  [[nodiscard]] std::vector<ProcessId> find_dead(Instant now, const Round&);

 private:
  struct WatchedProcess {
    std::optional<std::int64_t> beat;  // the latest one that was seen, even if the lease is gone by now
    // When `beat` last changed, and when gossip last considered the process alive.
    Instant beat_since, heard_at;
    Instant missing_since = never;  // since when it has had no lease and gossip hasn't heard it either
    bool is_foreign = false;
  };

  std::map<ProcessId, WatchedProcess> watched_;
  std::optional<std::int64_t> own_beat_;
  Instant last_round_at_{};
};

}  // namespace ringside::sockets

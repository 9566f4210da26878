// The requests of `ringside dev` to its nodes. They wait for responses, so they run on other threads.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "daemon/base/address.hpp"

namespace ringside::tools {

using Nodes = std::map<int, Address>;  // API addresses by number

// The state of the cluster as the nodes report it at one time.
struct Sample {
  struct Node {
    std::string checksum;        // of its membership
    std::uint64_t requests = 0;  // that its app got since the daemon started
  };
  struct Member {
    std::string status, app;
    double share = 0;        // of the ring, 0 to 1
    bool from_self = false;  // only its own report is known, in which it is always alive
  };
  std::map<int, Node> nodes;              // those that answered
  std::map<std::string, Member> members;  // by name
  [[nodiscard]] bool agreed() const;      // all nodes that answered have the same view
};
[[nodiscard]] Sample take_sample(const Nodes&);

// Makes the nodes of `side` and the others drop what they send to each other; an empty side connects all.
// Returns what failed, as one sentence; empty: nothing.
[[nodiscard]] std::string apply_partition(const Nodes&, const std::set<int>& side);

// Sends requests for random keys to some nodes, from a few threads.
class LoadGenerator {
 public:
  LoadGenerator();
  void set_nodes(const Nodes&);  // empty: pauses the load
  struct Count {
    std::uint64_t good = 0, failed = 0;  // good: a status below 500; failed: all others
  };
  [[nodiscard]] Count take_count();  // since the last call

 private:
  void work(const std::stop_token&, std::uint64_t key);

  std::mutex mutex_;  // guards what follows
  std::condition_variable_any changed_;
  std::vector<Address> nodes_;
  Count count_;
  std::vector<std::jthread> threads_;  // last: they use the others
};

}  // namespace ringside::tools

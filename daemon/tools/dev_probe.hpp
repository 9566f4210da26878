// The requests of `ringside dev` to its nodes. They wait for responses, so they have threads of their own.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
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
    double share = 0;  // of the ring, 0 to 1
    bool from_self =
        false;  // only the node's own report is known; a partitioned node believes that it is alive
  };
  std::map<int, Node> nodes;              // those that answered
  std::map<std::string, Member> members;  // by name
  [[nodiscard]] bool agreed() const;      // all nodes that answered have the same view
};
[[nodiscard]] Sample take_sample(const Nodes&);

// Makes the nodes of `side` and the others drop what they send to each other; an empty side connects all.
// Returns what failed, as one sentence; empty: nothing.
[[nodiscard]] std::string apply_partition(const Nodes&, const std::set<int>& side);

// Runs jobs on a thread, one after the other. What a job returns is called by the thread that calls finish().
class Background {
 public:
  using Job = std::function<std::function<void()>()>;
  Background();
  ~Background();  // waits for the job that is running
  Background(const Background&) = delete;
  Background& operator=(const Background&) = delete;

  void run(Job job);
  [[nodiscard]] int fd() const { return event_; }  // readable when finish() has something to do
  void finish();

 private:
  void work(const std::stop_token&);

  int event_;
  std::mutex mutex_;  // guards the queues
  std::condition_variable_any changed_;
  std::deque<Job> jobs_;
  std::vector<std::function<void()>> finished_;
  std::jthread thread_;  // last: it uses the others
};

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

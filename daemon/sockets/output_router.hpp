// Routes socket output to the worker thread that will send it, preserving the order of the calls
// (decisions/0116). Output for a local socket goes to that socket's worker. Output for another member's
// sockets goes to one fixed worker per destination process. Thread-safe, and may be called while holding a
// shard's lock.
//
// A socket's entry member is the cluster member that has the client's connection. A key's socket registry is
// the stored list of its sockets. A sender record in that list names an owner process that may still have
// output in transit.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <mutex>
#include <set>

#include "daemon/sockets/model/output.hpp"

namespace ringside::sockets {

class OutputRouter {
 public:
  OutputRouter(ProcessId process, std::size_t workers) : self(process), inboxes_(workers) {}

  // Registers a worker. `wake` is called on any thread when take() has output for it, and must not call this
  // object. Pass null when the worker has stopped.
  void connect(std::size_t worker, std::function<void()> wake);
  void send(std::vector<Output>);           // output of this member's keys
  void receive(std::vector<SerialOutput>);  // output from another owner; duplicates are dropped
  // Removes and returns the output that is waiting for this worker.
  [[nodiscard]] std::vector<Output> take(std::size_t worker);

  // Track the keys whose output to an entry member was lost, until that member has been told. Such a key
  // keeps its sender record in the socket registry, so that a `resume` still follows if this process exits
  // first.
  void note_loss(ProcessId entry, const std::vector<std::string>& keys);
  void forget_losses(ProcessId entry);
  [[nodiscard]] bool has_loss(const std::string& key);

  // A leaving member waits until its sockets are closed and its sender records are removed from the socket
  // registries.
  [[nodiscard]] bool delays_exit() const {
    return workers_with_sockets > 0 || (has_pushed && !has_removed_sender_records);
  }

  const ProcessId self;
  std::atomic<int> workers_with_sockets = 0;
  std::atomic<bool> has_pushed = false, has_removed_sender_records = false;

 private:
  struct Inbox {
    std::vector<Output> outputs;
    std::function<void()> wake;
  };
  // The last output received from one owner, for detecting duplicates.
  struct Sender {
    std::uint64_t serial = 0;
    Instant heard_at{};
  };

  void route_to_socket_workers(Output&&);
  void add_to_inbox(std::size_t worker, Output&&);

  std::mutex mutex_;  // guards the rest
  std::vector<Inbox> inboxes_;
  std::map<ProcessId, Sender> senders_;
  std::map<ProcessId, std::set<std::string>> losses_;
};

}  // namespace ringside::sockets

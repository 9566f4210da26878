// Brings the output for sockets to the worker that passes it on, in the order of the calls (decisions/0116). That is
// the socket's worker, or one fixed worker for each other process. Thread-safe; a shard's lock may be held.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <mutex>
#include <set>

#include "daemon/keys/output.hpp"

namespace ringside::keys {

class OutputRouter {
 public:
  OutputRouter(ProcessId process, std::size_t workers) : self(process), inboxes_(workers) {}

  // `wake` is called on any thread when take() has some. It must not call this object. Null: the worker has ended.
  void connect(std::size_t worker, std::function<void()> wake);
  void send(std::vector<Output>);           // from this member's keys
  void receive(std::vector<SerialOutput>);  // from another owner; repeats are dropped
  [[nodiscard]] std::vector<Output> take(std::size_t worker);

  // A key keeps its mark until each entry knows of its lost output. So a `resume` follows if this process ends first.
  void note_loss(ProcessId entry, const std::vector<std::string>& keys);
  void forget_losses(ProcessId entry);
  [[nodiscard]] bool has_loss(const std::string& key);

  // A member that leaves waits until its sockets are closed, and its marks are removed.
  [[nodiscard]] bool delays_exit() const { return workers_with_sockets > 0 || (has_pushed && !is_unmarked); }

  const ProcessId self;
  std::atomic<int> workers_with_sockets = 0;
  std::atomic<bool> has_pushed = false, is_unmarked = false;

 private:
  struct Inbox {
    std::vector<Output> outputs;
    std::function<void()> wake;
  };
  struct Sender {
    std::uint64_t serial = 0;
    Instant heard_at{};
  };

  void to_sockets(Output&&);
  void put(std::size_t worker, Output&&);

  std::mutex mutex_;  // guards the rest
  std::vector<Inbox> inboxes_;
  std::map<ProcessId, Sender> senders_;
  std::map<ProcessId, std::set<std::string>> losses_;
};

}  // namespace ringside::keys

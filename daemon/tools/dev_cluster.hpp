// The state machine behind `ringside dev`, which runs a cluster on one machine and injects faults at a
// keystroke. Like run::Supervisor, it does no I/O: it is told about keystrokes, process exits and the time,
// and outputs which processes to start or signal. dev.cpp handles the terminal, the processes and the clock.
//
// Each node simulates a host, so its daemon and app are killed, stopped and resumed together.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "daemon/base/result.hpp"
#include "daemon/base/time.hpp"
#include "daemon/run/supervisor.hpp"

namespace ringside::tools {

using run::Child;

[[nodiscard]] inline std::string node_name(int number) {
  return "n" + std::to_string(number);
}

// A node is `killed` until both of its processes have exited, or `restarting` if it should then be started again.
enum class NodeState : std::uint8_t { running, stopped, draining, killed, restarting, ended };

enum class Operation : std::uint8_t { kill, stop, resume, partition, heal, load, add, drain, quit, status };

struct DevInput {
  Operation operation;
  int node = 0;  // node number, from 1; 0: the selected node
  friend bool operator==(const DevInput&, const DevInput&) = default;
};

[[nodiscard]] std::optional<Operation> operation_of_key(char key) noexcept;
// Parses a command such as "kill 2" or "load". On error, returns a message for the user.
[[nodiscard]] Result<DevInput, std::string> parse_dev_input(std::string_view line);

struct StartChild {
  int node;
  Child child;
};
struct SignalChild {
  int node;
  Child child;
  int number;
};
struct SwitchLoad {};  // DevCluster::loading() has changed
struct Partition {};   // DevCluster::partition() has changed
struct ShowStatus {};
using DevAction =
    std::variant<StartChild, SignalChild, SwitchLoad, Partition, ShowStatus, run::Say, run::Exit>;
// The actions that the caller must perform, in order.
using DevOutbox = std::vector<DevAction>;

class DevCluster {
 public:
  struct Node {
    NodeState state = NodeState::ended;
    std::array<bool, 2> up{};  // whether each process runs, indexed by Child
    Instant deadline = never;  // when the node's drain times out
    [[nodiscard]] bool has(Child child) const { return up[static_cast<std::size_t>(child)]; }
    [[nodiscard]] bool has_any_process() const { return up[0] || up[1]; }
  };
  DevCluster(int nodes, Millis drain_timeout)
      : nodes_(static_cast<std::size_t>(nodes)), drain_timeout_(drain_timeout) {}

  void start(DevOutbox&);
  void on_input(Instant now, const DevInput&, DevOutbox&);
  void on_ended(Instant now, int node, Child, run::End, DevOutbox&);
  void on_deadline(Instant now, DevOutbox&);
  [[nodiscard]] Instant next_deadline() const;

  void select(int node) {  // ignored if there is no such node
    if (node >= 1 && node <= count()) selected_ = node;
  }
  [[nodiscard]] int selected() const { return selected_; }
  // Whether the load generator should be sending requests.
  [[nodiscard]] bool loading() const { return loading_ && !quitting_; }
  [[nodiscard]] bool quitting() const { return quitting_; }
  // These nodes are disconnected from the others; empty: all are connected.
  [[nodiscard]] const std::set<int>& partition() const { return partition_; }
  [[nodiscard]] NodeState state(int node) const { return nodes_[static_cast<std::size_t>(node - 1)].state; }
  [[nodiscard]] const std::vector<Node>& nodes() const { return nodes_; }  // index 0 is node n1

 private:
  [[nodiscard]] int count() const { return static_cast<int>(nodes_.size()); }
  Node& at(int node) { return nodes_[static_cast<std::size_t>(node - 1)]; }
  // Starts the node's daemon and app.
  void start_node(int node, DevOutbox&);
  void signal(int node, int number, DevOutbox&);
  void resume(int node, DevOutbox&);
  void drain(Instant now, int node, DevOutbox&);
  void quit(Instant now, DevOutbox&);

  std::vector<Node> nodes_;
  Millis drain_timeout_;
  int selected_ = 1;
  bool loading_ = false, quitting_ = false;
  std::set<int> partition_;
  Instant quit_deadline_ = never;
};

}  // namespace ringside::tools

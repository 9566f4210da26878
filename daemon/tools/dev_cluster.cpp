#include "daemon/tools/dev_cluster.hpp"

#include <algorithm>
#include <csignal>
#include <utility>

#include "daemon/base/joined.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"

namespace ringside::tools {
namespace {

struct OperationRow {
  Operation operation;
  char key;
  std::string_view word;
  bool takes_node;
};
constexpr std::array operations{
    OperationRow{Operation::kill, 'k', "kill", true},
    OperationRow{Operation::stop, 's', "stop", true},
    OperationRow{Operation::resume, 'c', "continue", true},
    OperationRow{Operation::partition, 'p', "partition", true},
    OperationRow{Operation::heal, 'h', "heal", false},
    OperationRow{Operation::load, 'l', "load", false},
    OperationRow{Operation::add, '+', "add", false},
    OperationRow{Operation::drain, '-', "drain", true},
    OperationRow{Operation::quit, 'q', "quit", false},
    OperationRow{Operation::status, '\r', "status", false},
};

void say(DevOutbox& out, std::string text) {
  out.emplace_back(run::Say{std::move(text)});
}
void say_about_node(DevOutbox& out, int node, const std::string& text) {
  say(out, node_name(node) + " " + text);
}

}  // namespace

std::optional<Operation> operation_of_key(char key) noexcept {
  for (const OperationRow& row : operations)
    if (row.key == key) return row.operation;
  return std::nullopt;
}

Result<DevInput, std::string> parse_dev_input(std::string_view line) {
  std::vector<std::string> words = split(line, ' ');
  std::erase(words, "");
  const auto row = std::ranges::find(operations, words.empty() ? "" : words[0], &OperationRow::word);
  if (row == operations.end()) {
    const auto form = [](const OperationRow& each) {
      return std::string(each.word) + (each.takes_node ? " N" : "");
    };
    return "unknown command " + quote(line) + "; use " + joined(operations, ", ", form);
  }
  if (words.size() != (row->takes_node ? 2U : 1U))
    return std::string(row->word) +
           (row->takes_node ? " takes the number of one node" : " takes no argument");
  if (!row->takes_node) return DevInput{row->operation};
  const auto node = parse_integer(words[1].starts_with('n') ? words[1].substr(1) : words[1]);
  if (!node || *node < 1 || *node > limits::dev_nodes)
    return "'" + words[1] + "' is not the number of a node";
  return DevInput{row->operation, static_cast<int>(*node)};
}

void DevCluster::start(DevOutbox& out) {
  for (int node = 1; node <= count(); ++node) start_node(node, out);
}

// Starts the node's daemon and app, skipping either if it already runs.
void DevCluster::start_node(int node, DevOutbox& out) {
  Node& target = at(node);
  target.state = NodeState::running;
  target.deadline = never;
  for (const Child child : run::children)
    if (!std::exchange(target.up[static_cast<std::size_t>(child)], true))
      out.emplace_back(StartChild{node, child});
}

void DevCluster::signal(int node, int number, DevOutbox& out) {
  for (const Child child : run::children)
    if (at(node).has(child)) out.emplace_back(SignalChild{node, child, number});
}

void DevCluster::on_input(Instant now, const DevInput& input, DevOutbox& out) {
  const int node = input.node == 0 ? selected_ : input.node;
  if (quitting_ && input.operation != Operation::quit) return;
  if (node > count()) return say(out, "there is no " + node_name(node));
  switch (input.operation) {
    case Operation::kill:
      if (at(node).state == NodeState::ended)
        return say_about_node(out, node, "has already exited; press c to start it");
      at(node).state = NodeState::killed;
      signal(node, SIGKILL, out);
      return say_about_node(out, node, "is killed");
    case Operation::stop:
      if (at(node).state != NodeState::running) return say_about_node(out, node, "is not running");
      at(node).state = NodeState::stopped;
      signal(node, SIGSTOP, out);
      return say_about_node(out, node, "is stopped");
    case Operation::resume: return resume(node, out);
    case Operation::partition:  // all nodes that the user disconnects form one side of the partition
      partition_.insert(node);
      out.emplace_back(Partition{});
      return say(out, "disconnected from the others: " + joined(partition_, ", ", node_name));
    case Operation::heal:
      if (partition_.empty()) return say(out, "no node is disconnected");
      partition_.clear();
      out.emplace_back(Partition{});
      return say(out, "all nodes are connected again");
    case Operation::load:
      loading_ = !loading_;
      out.emplace_back(SwitchLoad{});
      return say(out, loading_ ? "load is on" : "load is off");
    case Operation::add:
      if (count() >= limits::dev_nodes)
        return say(out, "there are already " + std::to_string(limits::dev_nodes) + " nodes, the maximum");
      nodes_.emplace_back();
      say_about_node(out, count(), "is added");
      return start_node(count(), out);
    case Operation::drain: return drain(now, node, out);
    case Operation::quit: return quit(now, out);
    case Operation::status: out.emplace_back(ShowStatus{}); return;
  }
}

void DevCluster::resume(int node, DevOutbox& out) {
  Node& target = at(node);
  if (target.state == NodeState::draining)
    return say_about_node(out, node, "is draining; press c to start it once it has exited");
  if (target.state == NodeState::killed || target.state == NodeState::restarting) {
    target.state = NodeState::restarting;
    return signal(node, SIGKILL, out);  // the app missed the first one if its daemon couldn't even be started
  }
  if (target.state == NodeState::stopped) {
    signal(node, SIGCONT, out);
    say_about_node(out, node, "continues");
  } else if (target.has(Child::daemon) && target.has(Child::app)) {
    return;
  } else {
    say_about_node(out, node, "is started");
  }
  start_node(node, out);
}

void DevCluster::drain(Instant now, int node, DevOutbox& out) {
  Node& target = at(node);
  if (target.state == NodeState::ended) return say_about_node(out, node, "has already exited");
  if (target.state == NodeState::killed || target.state == NodeState::restarting)
    return say_about_node(out, node, "is not running");
  if (target.state == NodeState::draining) return say_about_node(out, node, "is already draining");
  if (target.state == NodeState::stopped) signal(node, SIGCONT, out);
  target.state = NodeState::draining;
  target.deadline = now + drain_timeout_ + limits::daemon_end_time;
  say_about_node(out, node, "is draining");
  out.emplace_back(SignalChild{node, target.has(Child::daemon) ? Child::daemon : Child::app, SIGTERM});
}

// Sends SIGTERM to all nodes at once, since no keys need to be handed over. A second call sends SIGKILL.
void DevCluster::quit(Instant now, DevOutbox& out) {
  const bool was_quitting = std::exchange(quitting_, true);
  quit_deadline_ = was_quitting ? never : now + limits::dev_quit_time;
  for (int node = 1; node <= count(); ++node) {
    at(node).deadline = never;
    signal(node, was_quitting ? SIGKILL : SIGTERM, out);
    if (at(node).state == NodeState::stopped) signal(node, SIGCONT, out);
    at(node).state = NodeState::draining;
  }
  if (loading_ && !was_quitting) out.emplace_back(SwitchLoad{});
  if (std::ranges::none_of(nodes_, &Node::has_any_process)) out.emplace_back(run::Exit{0});
}

void DevCluster::on_ended(Instant now, int node, Child child, run::End end, DevOutbox& out) {
  Node& target = at(node);
  target.up[static_cast<std::size_t>(child)] = false;
  if (!target.has_any_process()) {
    target.deadline = never;
    if (std::exchange(target.state, NodeState::ended) == NodeState::restarting) return resume(node, out);
  }
  if (quitting_) {
    if (std::ranges::none_of(nodes_, &Node::has_any_process)) out.emplace_back(run::Exit{0});
    return;
  }
  if (end.code != 128 + SIGKILL && end.code != 0 && target.state != NodeState::draining)
    say(out, node_name(node) + ": " + run::describe(child, end));
  if (child == Child::daemon && target.state == NodeState::draining) {
    out.emplace_back(SignalChild{node, Child::app, SIGTERM});
    target.deadline = now + drain_timeout_;
  } else if (child == Child::daemon && target.has(Child::app)) {
    if (target.state != NodeState::restarting) target.state = NodeState::killed;
    out.emplace_back(SignalChild{node, Child::app, SIGKILL});  // the app dies with its daemon, as in a crash
  }
}

void DevCluster::on_deadline(Instant now, DevOutbox& out) {
  if (quit_deadline_ <= now) quit(now, out);
  for (int node = 1; node <= count(); ++node) {
    if (at(node).deadline > now) continue;
    at(node).deadline = never;
    say_about_node(out, node, "did not exit in time, so it is being killed");
    signal(node, SIGKILL, out);
  }
}

Instant DevCluster::next_deadline() const {
  Instant next = quit_deadline_;
  for (const Node& node : nodes_) next = std::min(next, node.deadline);
  return next;
}

}  // namespace ringside::tools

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
void say_of(DevOutbox& out, int node, const std::string& text) {
  say(out, "n" + std::to_string(node) + " " + text);
}

}  // namespace

std::string_view to_string(NodeState state) noexcept {
  constexpr std::array<std::string_view, 4> names{"running", "stopped", "draining", "ended"};
  return names[static_cast<std::size_t>(state)];
}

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

std::string_view keys_help() noexcept {
  return "1-9 select  k kill  s stop  c continue  p partition  h heal  l load  + add  - drain  q quit";
}

DevCluster::DevCluster(int nodes, Millis drain_timeout)
    : nodes_(static_cast<std::size_t>(nodes)), drain_timeout_(drain_timeout) {}

void DevCluster::start(DevOutbox& out) {
  for (int node = 1; node <= static_cast<int>(nodes_.size()); ++node) begin(node, out);
}

// Starts the processes of a node that do not run.
void DevCluster::begin(int node, DevOutbox& out) {
  Node& one = at(node);
  one.state = NodeState::running;
  one.deadline = never;
  for (const Child child : run::children)
    if (!std::exchange(one.up[static_cast<std::size_t>(child)], true))
      out.emplace_back(StartChild{node, child});
}

void DevCluster::signal(int node, int number, DevOutbox& out) {
  for (const Child child : run::children)
    if (at(node).has(child)) out.emplace_back(SignalChild{node, child, number});
}

void DevCluster::on_input(Instant now, const DevInput& input, DevOutbox& out) {
  const int node = input.node == 0 ? selected_ : input.node;
  if (quitting_ && input.operation != Operation::quit) return;
  if (node > static_cast<int>(nodes_.size())) return say(out, "there is no n" + std::to_string(node));
  switch (input.operation) {
    case Operation::kill:
      if (at(node).state == NodeState::ended) return say_of(out, node, "has ended already; c starts it");
      signal(node, SIGKILL, out);
      return say_of(out, node, "is killed");
    case Operation::stop:
      if (at(node).state != NodeState::running) return say_of(out, node, "is not running");
      at(node).state = NodeState::stopped;
      signal(node, SIGSTOP, out);
      return say_of(out, node, "is stopped");
    case Operation::resume: return resume(node, out);
    case Operation::partition: {  // nodes that are disconnected one after the other are on one side
      partition_.insert(node);
      std::string side;
      for (const int each : partition_) side += (side.empty() ? "n" : ", n") + std::to_string(each);
      out.emplace_back(Partition{partition_});
      return say(out, "disconnected from the others: " + side);
    }
    case Operation::heal:
      if (partition_.empty()) return say(out, "no node is disconnected");
      partition_.clear();
      out.emplace_back(Partition{});
      return say(out, "all nodes are connected again");
    case Operation::load:
      loading_ = !loading_;
      out.emplace_back(SwitchLoad{loading_});
      return say(out, loading_ ? "load is on" : "load is off");
    case Operation::add: {
      if (static_cast<int>(nodes_.size()) >= limits::dev_nodes)
        return say(out, "there are already " + std::to_string(limits::dev_nodes) + " nodes, the maximum");
      nodes_.emplace_back();
      const int added = static_cast<int>(nodes_.size());
      say_of(out, added, "is added");
      return begin(added, out);
    }
    case Operation::drain: return drain(now, node, out);
    case Operation::quit: return quit(now, out);
    case Operation::status: out.emplace_back(ShowStatus{}); return;
  }
}

void DevCluster::resume(int node, DevOutbox& out) {
  Node& one = at(node);
  if (one.state == NodeState::draining)
    return say_of(out, node, "is draining; c starts it when it has ended");
  if (one.state == NodeState::stopped) {
    signal(node, SIGCONT, out);
    say_of(out, node, "continues");
  } else if (one.has(Child::daemon) && one.has(Child::app)) {
    return;
  } else {
    say_of(out, node, "is started");
  }
  begin(node, out);
}

void DevCluster::drain(Instant now, int node, DevOutbox& out) {
  Node& one = at(node);
  if (one.state == NodeState::ended) return say_of(out, node, "has ended already");
  if (one.state == NodeState::draining) return say_of(out, node, "is draining already");
  if (one.state == NodeState::stopped) signal(node, SIGCONT, out);
  one.state = NodeState::draining;
  one.deadline = now + drain_timeout_ + limits::daemon_end_time;
  say_of(out, node, "is draining");
  out.emplace_back(SignalChild{node, one.has(Child::daemon) ? Child::daemon : Child::app, SIGTERM});
}

// All nodes are told to end at once, since nothing in the cluster needs to survive. A second call kills them.
void DevCluster::quit(Instant now, DevOutbox& out) {
  const bool again = std::exchange(quitting_, true);
  quit_deadline_ = again ? never : now + limits::dev_quit_time;
  bool any = false;
  for (int node = 1; node <= static_cast<int>(nodes_.size()); ++node) {
    any = any || at(node).has(Child::daemon) || at(node).has(Child::app);
    at(node).deadline = never;
    signal(node, again ? SIGKILL : SIGTERM, out);
    if (at(node).state == NodeState::stopped) signal(node, SIGCONT, out);
    at(node).state = NodeState::draining;
  }
  if (loading_ && !again) out.emplace_back(SwitchLoad{false});
  if (!any) out.emplace_back(run::Exit{0});
}

void DevCluster::on_ended(Instant now, int node, Child child, run::End end, DevOutbox& out) {
  Node& one = at(node);
  one.up[static_cast<std::size_t>(child)] = false;
  if (!one.has(Child::daemon) && !one.has(Child::app)) {
    one.state = NodeState::ended;
    one.deadline = never;
  }
  if (quitting_) {
    if (std::ranges::none_of(nodes_, [](const Node& each) { return each.up[0] || each.up[1]; }))
      out.emplace_back(run::Exit{0});
    return;
  }
  if (end.code != 128 + SIGKILL && end.code != 0 && one.state != NodeState::draining)
    say(out, "n" + std::to_string(node) + ": " + (child == Child::daemon ? "the daemon " : "the app ") +
                 run::describe(end));
  if (child == Child::daemon && one.state == NodeState::draining) {
    out.emplace_back(SignalChild{node, Child::app, SIGTERM});
    one.deadline = now + drain_timeout_;
  } else if (child == Child::daemon && one.has(Child::app)) {
    out.emplace_back(SignalChild{node, Child::app, SIGKILL});  // a host fails as a whole
  }
}

void DevCluster::on_deadline(Instant now, DevOutbox& out) {
  if (quit_deadline_ <= now) quit(now, out);
  for (int node = 1; node <= static_cast<int>(nodes_.size()); ++node) {
    if (at(node).deadline > now) continue;
    at(node).deadline = never;
    say_of(out, node, "has not ended in time and is killed");
    signal(node, SIGKILL, out);
  }
}

Instant DevCluster::next_deadline() const {
  Instant next = quit_deadline_;
  for (const Node& node : nodes_) next = std::min(next, node.deadline);
  return next;
}

void DevCluster::select(int node) {
  if (node >= 1 && node <= static_cast<int>(nodes_.size())) selected_ = node;
}

}  // namespace ringside::tools

// A whole cluster in one process, with a virtual clock, a single event queue, and hosts that run the
// production swim::Node. The same seed gives a bit-for-bit identical run. World drives the nodes, acting as
// what node.hpp calls the shell: it times out calls at their deadline, refuses connections to dead hosts, and
// breaks a host's open connections when it dies. Calls to a powered-off host time out instead of being
// refused.
//
// Single-threaded; uses no real clock.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "daemon/base/rng.hpp"
#include "daemon/base/time.hpp"
#include "daemon/sim/event_queue.hpp"
#include "daemon/sim/network.hpp"
#include "daemon/swim/node.hpp"

namespace ringside::sim {

[[nodiscard]] std::string numbered_address(std::size_t number);  // 10.0.x.y:7601
[[nodiscard]] std::vector<std::string> first_addresses(std::size_t count);

class World {
 public:
  explicit World(std::uint64_t seed) : rng_(seed), network_(rng_.fork()) {}

  // Adds a host that is not running yet. start() gives it a node, which joins through `seeds`.
  HostId add(std::string address, swim::Config config);
  void start(HostId id, std::vector<std::string> seeds);
  void kill(HostId id);                           // the host refuses connections, and open ones break
  void power_off(HostId id);                      // calls to the host time out, until start()
  void renumber(HostId id, std::string address);  // changes the host's address without telling its node
  void notice_address(HostId id);                 // tells the node the address that renumber() has set
  // Pauses the host; messages to it are queued.
  void freeze(HostId id, Duration time) { host(id).frozen_until = now_ + time; }
  // Stalls the host's network for `time`: its timers run, but it neither sends nor receives.
  void stall(HostId id, Duration time) { host(id).stalled_until = now_ + time; }
  // Makes the host take `time_per_event` to handle each event.
  void slow(HostId id, Duration time_per_event) { host(id).time_per_event = time_per_event; }
  void set_clock_offset(HostId id, Millis offset) { host(id).clock_offset = offset; }  // shifts wall time
  void stop_gossip(HostId id) { host(id).node->stop_gossip(); }
  void leave(HostId id);
  void say_goodbye(HostId id);             // after leave()
  void set_app(HostId id, swim::App app);  // lasts until a restart, which uses Config::app_state again

  // Cuts the links between two groups, in both directions.
  void cut(std::span<const HostId> some, std::span<const HostId> others);
  [[nodiscard]] Network& network() { return network_; }

  void run_for(Duration time);
  // Polls `condition` every `step`. Returns false if it does not become true within `limit`.
  bool run_until(const std::function<bool()>& condition, Duration limit, Duration step = Millis(100));

  [[nodiscard]] Duration elapsed() const { return now_ - Instant{}; }
  // A running hash over everything that happened. Two runs with the same seed must end with the same value,
  // whichever compiler built them.
  [[nodiscard]] std::uint64_t trace_hash() const { return trace_hash_; }
  [[nodiscard]] std::uint64_t events() const { return events_; }
  [[nodiscard]] std::vector<HostId> running() const;
  [[nodiscard]] std::optional<HostId> running_at(const std::string& address) const;
  // How many times the host has been started.
  [[nodiscard]] std::uint32_t life(HostId id) const { return host(id).life; }
  [[nodiscard]] bool is_running(HostId id) const { return host(id).node != nullptr; }
  [[nodiscard]] const swim::Node& node(HostId id) const { return *host(id).node; }
  [[nodiscard]] const std::string& address(HostId id) const { return host(id).address; }
  [[nodiscard]] const swim::Config& config(HostId id) const { return host(id).config; }
  // Whether all rings are equal: all running nodes have the same checksum, list exactly the running nodes as
  // reachable, and have verified all of them.
  [[nodiscard]] bool converged() const;

  // Optional hooks, called as events happen. `trace_line` gets one readable line per message and notice.
  std::function<void(HostId, const swim::Notice&)> on_notice;
  std::function<void(const std::string&)> trace_line;
  std::function<void(HostId)> on_start;
  std::function<void(HostId, const swim::Measure&)> on_measure;
  std::function<void(HostId, const swim::Send&)> on_send;
  std::function<void(HostId, const swim::Reply&)> on_reply;

  // Violations of the contract that node.hpp defines between a node and its shell.
  [[nodiscard]] const std::vector<std::string>& contract_violations() const { return contract_violations_; }
  // The number of the host's outgoing calls in flight, and of incoming requests that it has not answered.
  [[nodiscard]] std::size_t open_calls(HostId id) const { return host(id).open.size(); }
  [[nodiscard]] std::size_t unanswered(HostId id) const { return host(id).unanswered_requests.size(); }

 private:
  struct Caller {
    HostId host;
    std::uint32_t life;
    CallId call;
  };
  struct Host {
    std::string address;
    swim::Config config;
    std::unique_ptr<swim::Node> node;  // null: not running
    bool is_powered_off = false;       // powered off: calls time out instead of being refused
    std::vector<std::string> seeds;
    std::uint32_t life = 0;  // number of starts; used to drop responses to calls made before a restart
    Instant wake_at = never;
    Instant frozen_until{};
    Instant stalled_until{};
    Duration time_per_event{};
    Millis clock_offset{0};
    std::set<CallId> open;                          // outgoing calls that await a response
    std::map<ReplyId, Caller> unanswered_requests;  // incoming requests that the node has not answered yet
    std::uint64_t last_reply = 0;
  };
  Host& host(HostId id) { return hosts_[id.value]; }
  [[nodiscard]] const Host& host(HostId id) const { return hosts_[id.value]; }
  [[nodiscard]] Now now_at(HostId id) const;
  [[nodiscard]] auto ticks() const { return now_.time_since_epoch().count(); }
  void add_to_trace_hash(auto... words);
  // Runs `action` when the host can act: at once, or when it is no longer frozen.
  void when_awake(HostId id, EventQueue::Action action);

  // Carries out everything that the host's node has put into outbox_.
  void carry_out_outbox(HostId id);
  void send(HostId from, swim::Send send);
  // Transmits a message. If it is lost, `arrival` is not run.
  void transmit(HostId from, HostId to, EventQueue::Action arrival);
  void deliver_when_ready(HostId to, EventQueue::Action arrival);
  void deliver_request(Caller caller, HostId at, const swim::Send& message);
  void reply(HostId from, swim::Reply reply);
  void complete_call(Caller caller, Result<ringpop::Response> answer);
  // Makes the host `at` notice that its connection to `from` has broken.
  void break_connection(HostId from, HostId at);
  void answer_later(HostId from, Caller caller, Result<ringpop::Response> answer);
  void plan_wake(HostId id);
  // Runs the node's timers, unless the wake-up `planned` has been superseded.
  void wake(HostId id, Instant planned);
  void write_trace_line(HostId id, const std::string& text) const;

  Instant now_{};
  std::vector<std::string> contract_violations_;
  std::uint64_t events_ = 0;
  EventQueue queue_;
  std::uint64_t trace_hash_ = 0;
  Rng rng_;
  Network network_;
  std::vector<Host> hosts_;
  std::map<std::string, HostId> hosts_by_address_;  // address -> the host that has it, or had it last
  swim::Outbox outbox_;
};

}  // namespace ringside::sim

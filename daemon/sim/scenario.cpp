// Runs the scenario of `ringside simulate`: starts a simulated cluster, injects faults and measures the
// result. After a ring change, the nodes' rings are compared each simulated second until all agree.
#include "daemon/sim/scenario.hpp"

#include <algorithm>
#include <map>
#include <set>

#include "daemon/sim/key_sample.hpp"
#include "daemon/sim/world.hpp"
#include "proto/ringpop/codec.hpp"

namespace ringside::sim {
namespace {

using namespace std::chrono_literals;
using ringpop::Status;

constexpr Duration cold_start_limit = 120s;
constexpr Duration freeze_time = 5s;
constexpr Duration compare_period = 1s;
constexpr std::size_t sampled_keys = 200;
constexpr int progress_lines = 10;

std::string name_of(std::size_t number) {
  return "node-" + std::to_string(number);
}

std::string in_seconds(Duration time) {
  const auto tenths = std::chrono::duration_cast<Millis>(time).count() / 100;
  return std::to_string(tenths / 10) + "." + std::to_string(tenths % 10) + " s";
}

class ScenarioRun {
 public:
  ScenarioRun(const Scenario& scenario, const Watcher& watcher)
      : scenario_(scenario),
        watcher_(watcher),
        world_(scenario.seed),
        rng_(scenario.seed ^ 0x5ce9a410U),
        sample_(sampled_keys, scenario.ring_points) {
    world_.trace_line = watcher.trace;
    world_.on_notice = [this](HostId observer, const swim::Notice& notice) { on_notice(observer, notice); };
  }

  Report run() {
    cold_start();
    began_ = world_.elapsed();
    world_.network().set_loss_per_mille(scenario_.loss_per_mille);
    const auto count_bytes = [this](HostId, const auto& message) {
      report_.gossip_bytes += ringpop::encode(message.body).size();
    };
    world_.on_send = count_bytes;
    world_.on_reply = count_bytes;
    int lines = 0;
    while (run_time() < scenario_.time) {
      inject_due_faults();
      world_.run_for(std::min(compare_period, scenario_.time - run_time()));
      report_.node_seconds += world_.running().size();
      compare_rings();
      if (run_time() * progress_lines >= scenario_.time * (lines + 1)) {
        ++lines;
        watcher_.progress(in_seconds(run_time()) + " of " + in_seconds(scenario_.time) + ": " +
                          std::to_string(world_.running().size()) + " nodes run, " +
                          std::to_string(report_.false_alarms) + " false alarms, " +
                          std::to_string(world_.events()) + " events");
      }
    }
    let_nodes_converge();
    report_.running_at_end = world_.running().size();
    report_.simulated = world_.elapsed();
    report_.events = world_.events();
    report_.trace_hash = world_.trace_hash();
    return std::move(report_);
  }

 private:
  [[nodiscard]] Duration run_time() const { return world_.elapsed() - began_; }

  void cold_start() {
    for (std::size_t i = 0; i < scenario_.nodes; ++i) add_host();
    for (const HostId host : hosts_) {
      world_.start(host, first_addresses(std::min<std::size_t>(3, scenario_.nodes)));
      world_.run_for(1000ms / static_cast<Duration::rep>(scenario_.nodes));
    }
    report_.cold_start = time_to_converge(cold_start_limit);
    const std::string outcome =
        report_.cold_start ? std::to_string(scenario_.nodes) + " nodes agree " : "the nodes do not agree ";
    watcher_.progress(outcome + in_seconds(report_.cold_start.value_or(cold_start_limit)) +
                      " after the last one's start");
  }

  std::optional<Duration> time_to_converge(Duration limit) {
    const Duration start = world_.elapsed();
    if (!world_.run_until([this] { return world_.converged(); }, limit)) return std::nullopt;
    return world_.elapsed() - start;
  }

  // Gives the nodes extra time to converge, because a suspicion in progress at the end is not a lasting
  // disagreement. The traffic of this extra time is not counted.
  void let_nodes_converge() {
    for (const auto& [since, leaver] : leavers_) world_.kill(leaver);
    world_.on_send = nullptr;
    world_.on_reply = nullptr;
    report_.agreed_after = time_to_converge(settle_limit);
  }

  // Injects the scenario's faults that are due.
  void inject_due_faults() {
    for (auto killed = report_.detections.size(); killed < scenario_.kill && killed + 1 < hosts_.size();
         ++killed) {
      if (run_time() <
          scenario_.time * static_cast<int>(2 * killed + 1) / static_cast<int>(2 * scenario_.kill))
        break;
      kill_one();
    }
    if (scenario_.partition) update_partition(*scenario_.partition);
    if (scenario_.churn) apply_churn(*scenario_.churn);
    if (scenario_.freeze_per_mille > 0 && run_time() >= next_freeze_) {
      next_freeze_ += freeze_time;
      frozen_.clear();
      const std::size_t wanted = std::max<std::size_t>(1, hosts_.size() * scenario_.freeze_per_mille / 1000);
      while (frozen_.size() < std::min(wanted, hosts_.size()))
        frozen_.insert(hosts_[rng_.below(hosts_.size())]);
      for (const HostId host : frozen_) world_.freeze(host, freeze_time);
    }
  }

  void update_partition(const Scenario::Partition& partition) {
    if (!first_side_size_ && run_time() >= partition.at) {
      is_partitioned_ = true;
      const std::size_t size = first_side_size_.emplace(hosts_.size() * partition.percent / 100);
      world_.cut(std::span(hosts_).first(size), std::span(hosts_).subspan(size));
      watcher_.progress(in_seconds(run_time()) + ": " + std::to_string(size) + " nodes are cut off from " +
                        std::to_string(hosts_.size() - size));
    } else if (is_partitioned_ && run_time() >= partition.at + partition.lasts) {
      is_partitioned_ = false;
      world_.network().mend_all();
      watcher_.progress(in_seconds(run_time()) + ": the cut has healed");
    }
  }

  void kill_one() {
    const HostId victim = random_running_host();
    report_.detections.push_back({name_of(victim.value), world_.elapsed(), {}, {}, {}});
    detection_by_address_[world_.address(victim)] = report_.detections.size() - 1;
    world_.kill(victim);
    watcher_.progress(in_seconds(run_time()) + ": " + name_of(victim.value) + " is killed");
  }

  [[nodiscard]] bool are_partitioned(HostId a, HostId b) const {
    return is_partitioned_ && (a.value < *first_side_size_) != (b.value < *first_side_size_);
  }

  void apply_churn(Duration every) {
    stop_finished_leavers();
    for (; run_time() >= next_churn_; next_churn_ += every) {
      join_one();  // the new node joins first, so that a member is still there to act as its seed
      const HostId leaver = random_running_host();
      world_.leave(leaver);
      leavers_.emplace_back(world_.elapsed(), leaver);
      ++report_.joined;
      ++report_.left;
    }
  }

  HostId add_host() {
    swim::Config config = scenario_.config;
    config.name = name_of(hosts_.size());
    config.app_state = swim::App::ready;
    const auto address = numbered_address(hosts_.size());
    sample_.add({config.name, address, config.weight});
    return hosts_.emplace_back(world_.add(address, config));
  }

  void join_one() {
    std::vector<std::string> seeds;
    for (std::size_t i = 0; i < std::min<std::size_t>(3, scenario_.nodes); ++i)
      seeds.push_back(world_.address(random_running_host()));
    const HostId joiner = add_host();
    if (is_partitioned_) world_.cut(std::span(hosts_).first(*first_side_size_), {&joiner, 1});
    world_.start(joiner, seeds);
  }

  // Returns a random running host that is not leaving.
  HostId random_running_host() {
    auto running = world_.running();
    for (const auto& [since, leaver] : leavers_) std::erase(running, leaver);
    return running[rng_.below(running.size())];
  }

  void stop_finished_leavers() {
    for (auto at = leavers_.begin(); at != leavers_.end();) {
      const auto [since, leaver] = *at;
      const Duration passed = world_.elapsed() - since;
      const bool announced = world_.node(leaver).pending_changes() == 0;
      const bool over = passed >= scenario_.notice && (announced || passed >= scenario_.notify_max);
      if (over) world_.kill(leaver);
      at = over ? leavers_.erase(at) : std::next(at);
    }
  }

  void on_notice(HostId observer, const swim::Notice& notice) {
    if (!report_.cold_start) return;
    if (std::holds_alternative<swim::RingInputChanged>(notice)) {
      ++report_.ring_changes;
      rings_changed_ = true;
    }
    const auto* change = std::get_if<swim::MemberChanged>(&notice);
    if (change == nullptr || change->before == change->after) return;
    if (!change->before) return;  // learning of a new member is neither a suspicion nor a detection
    const bool faulty = change->after == Status::faulty;
    if (!faulty && change->after != Status::suspect) return;
    if (const auto dead = detection_by_address_.find(change->address); dead != detection_by_address_.end())
      return record_detection(report_.detections[dead->second], faulty);
    const auto subject = world_.running_at(change->address);
    if (!subject) return;
    const bool unreachable =
        frozen_.contains(*subject) || frozen_.contains(observer) || are_partitioned(observer, *subject);
    if (!faulty && !unreachable) ++report_.suspicions;
    if (faulty) (unreachable ? report_.unreachable_lost : report_.false_alarms) += 1;
  }

  void record_detection(Detection& detection, bool faulty) const {
    const Duration after = world_.elapsed() - detection.killed;
    if (!detection.suspected) detection.suspected = after;
    if (!faulty) return;
    if (!detection.first) detection.first = after;
    detection.last = after;
  }

  // Compares the owners of some keys in the views of all nodes.
  void compare_rings() {
    if (!rings_changed_) return;
    const auto running = world_.running();
    std::size_t wrong = 0;
    for (std::size_t key = 0; key < sample_.keys(); ++key) {
      std::map<std::optional<std::size_t>, std::size_t> votes;
      std::size_t top_votes = 0;
      for (const HostId id : running) {
        const auto& view = world_.node(id);
        const auto is_in = [&](std::size_t host) { return view.is_in_ring(world_.address(hosts_[host])); };
        top_votes = std::max(top_votes, ++votes[sample_.owner(key, is_in)]);
      }
      wrong += running.size() - top_votes;
    }
    record_disagreement(static_cast<std::uint32_t>(wrong * 1000 / (running.size() * sampled_keys)),
                        wrong > 0);
    rings_changed_ = wrong > 0;  // keeps comparing until the rings agree
  }

  void record_disagreement(std::uint32_t per_mille, bool disagree) {
    if (disagree && !was_disagreeing_) report_.disagreements.push_back({run_time(), {}, 0});
    if (disagree || was_disagreeing_) {
      Disagreement& last = report_.disagreements.back();
      last.lasts = run_time() - last.at;
      last.worst_per_mille = std::max(last.worst_per_mille, per_mille);
    }
    was_disagreeing_ = disagree;
  }

  const Scenario& scenario_;
  const Watcher& watcher_;
  World world_;
  Rng rng_;
  KeySample sample_;
  std::vector<HostId> hosts_;  // all hosts ever added; a host's index is its server number in sample_
  Duration began_{};
  Report report_;
  std::map<std::string, std::size_t>
      detection_by_address_;  // address of a killed node -> index in report_.detections
  std::set<HostId> frozen_;
  Duration next_freeze_{}, next_churn_{};
  std::vector<std::pair<Duration, HostId>> leavers_;  // leaving hosts, with the time each began to leave
  std::optional<std::size_t> first_side_size_;        // hosts below this index form one side of the partition
  bool is_partitioned_ = false;
  bool rings_changed_ = false, was_disagreeing_ = false;
};

}  // namespace

Report run_scenario(const Scenario& scenario, const Watcher& watcher) {
  return ScenarioRun(scenario, watcher).run();
}

}  // namespace ringside::sim

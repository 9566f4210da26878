#include "tests/simulator/silence.hpp"

#include <algorithm>
#include <set>

namespace ringside::simulator {
namespace {

constexpr Duration takeover_time = 20s, store_loss_time = 15s;

// What a member must show.
struct Resolution {
  const char* check;
  bool is_ready;
  std::size_t ring_servers;
};

bool is_only_fault(const History::Played& played, const History& history) {
  if (played.fault.lasts != forever && played.span.end != forever) return false;
  return std::ranges::all_of(history.faults, [&](const History::Played& other) {
    const Duration after = other.fault.is_planned()    ? 3s
                           : other.fault.is_of_store() ? store_healing_time
                                                       : takeover_time;
    return &other == &played || other.span.end < played.span.begin - after;
  });
}

// `running` is sorted by name.
std::optional<Resolution> resolution_of(const History::Played& played, const Host& host,
                                        const std::vector<const Host*>& running) {
  using enum Fault::Kind;
  const Fault& fault = played.fault;
  const auto hit = static_cast<std::size_t>(
      std::ranges::count_if(running, [&](const Host* each) { return fault.hits(each->name); }));
  const std::size_t spared = running.size() - hit;
  const bool is_hit = fault.hits(host.name);
  const Duration age = now() - played.span.begin;
  if (fault.kind == slow_store || (fault.kind == no_store && spared == 0))
    return Resolution{"left_needlessly", true, running.size()};
  if (fault.kind == no_store && age > store_loss_time)
    return Resolution{"keys_kept_without_store", true, spared};
  if (age < takeover_time) return std::nullopt;
  if (fault.kind == power_loss || (fault.kind == pause && !is_hit))
    return Resolution{"slow_takeover", true, spared};
  if (fault.kind == isolation)  // with fewer than two members left, everyone is alone
    return spared > 1 ? Resolution{"split_not_resolved", !is_hit, spared}
                      : Resolution{"split_not_resolved", &host == running.front(), 1};
  if (fault.kind != split && fault.kind != one_way_cut) return std::nullopt;
  const bool hit_side_wins = hit == spared ? fault.hits(running.front()->name) : hit > spared;
  return Resolution{"split_not_resolved", is_hit == hit_side_wins, is_hit ? hit : spared};
}

void check_fault(const History::Played& played, History& history, const std::vector<const Host*>& running) {
  for (const Host* host : running) {
    const auto wanted = resolution_of(played, *host, running);
    if (!wanted) continue;
    const std::string metrics = metrics_of(*host);
    if (!is_only_fault(played, history)) return;  // that has changed during the request
    const bool is_ready = value_of(metrics, "ready") == 1;
    const std::size_t servers = value_of(metrics, "ring_servers");
    if (is_ready != wanted->is_ready || (is_ready && servers != wanted->ring_servers))
      history.violations.push_back({wanted->check, "", now(),
                                    host->name + (is_ready ? " is ready" : " is not ready") +
                                        ", and its ring has " + std::to_string(servers) + " members"});
  }
}

}  // namespace

void check_silence(const Plan& plan, History& history, const Cluster& cluster) {
  if (plan.faults.empty() || plan.has_only_sockets) return;
  for (; now() < plan.faults.back().at + takeover_time + 3s; sleep(1s))
    if (!history.faults.empty() && is_only_fault(history.faults.back(), history))
      check_fault(history.faults.back(), history, cluster.running());
}

void check_isolation(const Plan& plan, History& history) {
  const auto is_other_kind = [](const Fault& fault) { return fault.kind != Fault::Kind::isolation; };
  for (const auto& [at, loser] : history.outvoted) {
    const Span so_far{Time(), at};
    if (history.has_fault(so_far, is_other_kind)) continue;
    std::set<std::string> connected;
    std::size_t returned =
        0;  // these may find each other before they find the rest, and then form a real side
    for (std::size_t i = 0; i < plan.members; ++i) {
      const auto isolates = [i](const Fault& fault) { return fault.members[i]; };
      if (!history.has_fault(so_far, isolates))
        connected.insert(member_name(i));
      else if (!history.has_fault({at, at}, isolates, Duration()))
        ++returned;
    }
    if (connected.size() > std::max<std::size_t>(1, returned) && connected.contains(loser))
      history.violations.push_back({"isolated_member_won", "", at,
                                    loser + " is outvoted, although it has always reached another member"});
  }
}

}  // namespace ringside::simulator

#include "daemon/obs/ringpop_stats.hpp"

#include <algorithm>
#include <variant>

#include "proto/ringpop/messages.hpp"

namespace ringside::obs {
namespace {

using swim::Stat;

void append_stats_for(const swim::Measure& m, std::vector<StatValue>& out) {
  const auto add = [&](RingpopStat stat, std::int64_t count = 1, std::string_view suffix = {}) {
    out.push_back({stat, count, suffix});
  };
  const std::int64_t value = m.value;
  const std::string_view status = ringpop::to_string(m.status);
  switch (m.stat) {
    case Stat::changes_received: return add("membership-update.", value, status);
    case Stat::changes_applied: return add("membership-set.", value, status);
    case Stat::changes_declared: return add("make-", value, status);
    case Stat::changes_issued: return add("changes.disseminate", value);
    case Stat::changes_filtered: return add("filtered-change", value);
    case Stat::changes_refused: return add("changes.refused", value);
    case Stat::members_reachable: return add("num-members", value);
    case Stat::piggyback_limit: return add("max-piggyback", value);
    case Stat::helpers_asked: add("ping-req.send"); return add("ping-req.other-members", value);
    case Stat::join_rounds: return add("join.retries", value);
    case Stat::not_ready_ping: return add("not-ready.ping", value);
    case Stat::not_ready_ping_req: return add("not-ready.ping-req", value);
    case Stat::full_sync_pull: return add("full-sync.reverse", value);
    case Stat::full_sync_pull_omitted: return add("full-sync.reverse-omitted", value);
    case Stat::full_sync_pull_useless: return add("full-sync.redundant-reverse", value);
    case Stat::full_sync_pull_failed: return add("full-sync.reverse.failed", value);
    case Stat::heal_started: return add("heal.triggered", value);
    case Stat::heal_attempted: return add("heal.attempt", value);
    case Stat::ping_time: return add("ping", value);
    case Stat::ping_req_time: return add("ping-req", value);
    case Stat::ping_for_other_time: return add("ping-req-ping", value);
    case Stat::period_time: return add("protocol.frequency", value);
    case Stat::period_delay: return add("protocol.delay", value);
    case Stat::join_time:
      add("join.complete");
      add("join.succeeded");
      return add("join", value);
    case Stat::self_eviction_time: return add("self-eviction", value);
  }
}

std::string format_milliseconds(std::int64_t us) {
  const std::string fraction = std::to_string(us % 1000);
  return std::to_string(us / 1000) + "." + std::string(3 - fraction.size(), '0') + fraction;
}

}  // namespace

std::vector<StatValue> ringpop_stats(const swim::Outbox& outbox) {
  std::vector<StatValue> out;
  std::int64_t applied = 0;
  for (const auto& measure : outbox.measures) {
    append_stats_for(measure, out);
    if (measure.stat == Stat::changes_applied) applied += measure.value;
  }
  for (const auto& notice : outbox.notices) {
    if (std::holds_alternative<swim::Refuted>(notice)) out.push_back({"refuted-update"});
    if (const auto* sync = std::get_if<swim::FullSync>(&notice); sync != nullptr && !sync->reverse)
      out.push_back({"full-sync"});
  }
  for (const auto& send : outbox.sends)
    if (std::holds_alternative<ringpop::Ping>(send.body)) out.push_back({"ping.send"});
  // Ringpop sends the next two statistics once per batch of changes, ringside once per step of the SWIM core.
  if (applied != 0) out.insert(out.end(), {{"changes.apply", applied}, {"updates", applied}});
  return out;
}

StatValue ringpop_stat(const ringpop::Request& request) {
  struct StatForRequest {
    RingpopStat operator()(const ringpop::Join&) const { return "join.recv"; }
    RingpopStat operator()(const ringpop::Ping&) const { return "ping.recv"; }
    RingpopStat operator()(const ringpop::PingReq&) const { return "ping-req.recv"; }
  };
  return {std::visit(StatForRequest{}, request)};
}

std::string statsd_datagram(std::string_view prefix, const StatValue& value) {
  std::string out;
  out.append(prefix).append(".").append(value.stat.name).append(value.status).append(":");
  switch (value.stat.type) {
    case StatType::counter: return out + std::to_string(value.value) + "|c";
    case StatType::gauge: return out + std::to_string(value.value) + "|g";
    case StatType::timer: return out + format_milliseconds(std::max<std::int64_t>(value.value, 0)) + "|ms";
  }
  return out;
}

std::string ringpop_prefix(std::string_view address) {
  std::string host(address);
  std::ranges::replace_if(host, [](char c) { return c == '.' || c == ':' || c == '[' || c == ']'; }, '_');
  return "ringpop." + host;
}

}  // namespace ringside::obs

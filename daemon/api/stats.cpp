// GET /v1/stats, which shows this node's traffic, and GET /v1/cluster, which combines that of all members.
#include "daemon/api/stats.hpp"

#include <algorithm>
#include <array>

#include "daemon/api/answers.hpp"
#include "daemon/api/json_body.hpp"
#include "daemon/api/reads.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/stable_sort.hpp"

namespace ringside::api {
namespace {

double share(std::uint64_t part, std::uint64_t whole) {
  return whole == 0 ? 0 : static_cast<double>(part) / static_cast<double>(whole);
}

Json owners_json(const View& view, const Stats& stats) {
  std::uint64_t all = 0;
  for (const auto& [address, requests] : stats.owners) all += requests;
  Json owners = Json::array();
  for (const auto& [address, requests] : stats.owners) {
    const MemberView* member = member_at(view, address);
    owners.push_back({{"name", member == nullptr ? address : member->name},
                      {"address", address},
                      {"requests", requests},
                      {"share", share(requests, all)},
                      {"ring_share", share_at(*view.ring, address)}});
  }
  return owners;
}

Json hot_keys_json(const View& view, const Stats& stats) {
  std::vector<HotKey> keys = stats.hot_keys;
  stable_sort(keys, [](const HotKey& a, const HotKey& b) { return a.count > b.count; });
  keys.resize(std::min(keys.size(), limits::hot_keys));
  Json list = Json::array();
  for (const HotKey& hot : keys) {
    Json key;
    put_key(key, hot.key);
    key["bytes"] = hot.bytes;
    // A long key is stored truncated, so its owner cannot be computed.
    const auto owner = hot.bytes > hot.key.size() ? std::nullopt : view.ring->owner(hot.key);
    key["owner"] = owner ? Json(view.ring->server(*owner).name) : Json();
    key["share"] = share(hot.count, stats.counted);
    key["share_at_least"] = share(hot.count - hot.error, stats.counted);
    list.push_back(std::move(key));
  }
  return list;
}

Json latency_json(const obs::Metrics& metrics, obs::Histogram obs::WorkerMetrics::* histogram) {
  std::array<std::uint64_t, obs::Histogram::buckets> counts{};
  for (const auto& worker : metrics.workers)
    for (std::size_t i = 0; i < counts.size(); ++i) counts.at(i) += ((*worker).*histogram).count(i);
  Json bounds = Json::array();
  for (std::size_t i = 0; i + 1 < counts.size(); ++i) bounds.push_back(obs::Histogram::bound_us(i));
  return {{"bounds_us", std::move(bounds)}, {"counts", counts}};
}

Json traffic_json(const obs::Metrics& metrics) {
  using obs::WorkerMetrics;
  return {{"local", metrics.sum(&WorkerMetrics::requests_local)},
          {"forwarded", metrics.sum(&WorkerMetrics::requests_forwarded)},
          {"received", metrics.sum(&WorkerMetrics::requests_received)},
          {"errors", metrics.sum(&WorkerMetrics::errors_executed_no) +
                         metrics.sum(&WorkerMetrics::errors_executed_maybe)},
          {"in_flight", metrics.sum(&WorkerMetrics::in_flight)},
          {"waiting", metrics.sum(&WorkerMetrics::turn_waiting) + metrics.sum(&WorkerMetrics::app_queue) +
                          metrics.sum(&WorkerMetrics::app_waiting)},
          {"latency", latency_json(metrics, &WorkerMetrics::request_seconds)},
          {"app_latency", latency_json(metrics, &WorkerMetrics::app_seconds)}};
}

}  // namespace

void add(Stats& sum, const Stats& one) {
  for (const auto& [address, requests] : one.owners) sum.owners[address] += requests;
  for (const HotKey& hot : one.hot_keys) {
    const auto same = std::ranges::find_if(
        sum.hot_keys, [&](const HotKey& other) { return other.key == hot.key && other.bytes == hot.bytes; });
    if (same == sum.hot_keys.end()) {
      sum.hot_keys.push_back(hot);
    } else {
      same->count += hot.count;
      same->error += hot.error;
    }
  }
  sum.counted += one.counted;
}

Response stats_page(const Call& call) {
  if (call.context.stats == nullptr) return {.later = Later::stats};
  const View& view = call.context.view;
  return json_response({{"node", view.name},
                        {"owners", owners_json(view, *call.context.stats)},
                        {"hot_keys", hot_keys_json(view, *call.context.stats)},
                        {"requests_sampled", call.context.stats->counted},
                        {"sampled_one_in", limits::hot_key_sample},
                        {"slow_keys", slow_keys_json(view, call.context.stats->key_loads)},
                        {"longest_wait_ms", longest_wait_ms(call.context.stats->key_loads)}});
}

std::string report(const Context& context, const Stats& stats) {
  return dump({{"self", parse_json(self_answer(context).body)},
               {"traffic", traffic_json(context.metrics)},
               {"hot_keys", hot_keys_json(context.view, stats)},
               {"requests_sampled", stats.counted},
               {"slow_keys", slow_keys_json(context.view, stats.key_loads)},
               {"longest_wait_ms", longest_wait_ms(stats.key_loads)}});
}

Response cluster_answer(const View& view, std::span<const MemberReport> reports) {
  std::vector<Json> answers;
  Json members = Json::array();
  for (const MemberView& member : view.members) {
    Json row = member_json(view, member);
    const auto found = std::ranges::find(reports, member.address, &MemberReport::address);
    Json member_report = found != reports.end() && found->report ? parse_json(*found->report) : Json();
    if (member_report.is_object()) answers.push_back({{"slow_keys", field_of(member_report, "slow_keys")}});
    row["report"] = member_report.is_object() ? std::move(member_report) : Json();
    members.push_back(std::move(row));
  }
  return json_response({{"node", view.name},
                        {"asked", reports.size()},
                        {"answered", answers.size()},
                        {"slow_keys", slowest_keys_of(answers)},
                        {"members", std::move(members)}});
}

}  // namespace ringside::api

#include "daemon/api/ringpop/ringpop_admin.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <map>
#include <numeric>
#include <set>

#include "daemon/api/json_body.hpp"
#include "daemon/api/reads.hpp"

namespace ringside::api {
namespace {

using PlainJson = nlohmann::json;

constexpr std::array<std::pair<std::string_view, RingpopCommand>, 20> command_names{{
    {"/admin/gossip", RingpopCommand::gossip_start},  // never stops gossip, unlike in ringpop-go
    {"/admin/gossip/start", RingpopCommand::gossip_start},
    {"/admin/gossip/stop", RingpopCommand::gossip_stop},
    {"/admin/gossip/status", RingpopCommand::gossip_status},
    {"/admin/gossip/tick", RingpopCommand::gossip_tick},
    {"/admin/tick", RingpopCommand::gossip_tick},
    {"/admin/member/join", RingpopCommand::member_join},
    {"/admin/join", RingpopCommand::member_join},
    {"/admin/member/leave", RingpopCommand::member_leave},
    {"/admin/leave", RingpopCommand::member_leave},
    {"/admin/reap", RingpopCommand::reap},
    {"/admin/healpartition/disco", RingpopCommand::heal},
    {"/admin/debugSet", RingpopCommand::debug_set},
    {"/admin/debugClear", RingpopCommand::debug_clear},
    {"/protocol/damp-req", RingpopCommand::damp_req},
    {"/admin/config/get", RingpopCommand::config_get},
    {"/admin/config/set", RingpopCommand::config_set},
    {"/admin/reload", RingpopCommand::reload},
    {"/trace/add", RingpopCommand::trace_add},
    {"/trace/remove", RingpopCommand::trace_remove},
}};

// Builds a response for Ringpop's tools. Invalid UTF-8 becomes replacement characters.
RingpopAnswer tool_answer(bool ok, const PlainJson& json) {
  return {ok, dump(json)};
}

RingpopAnswer answer_lookup(std::string_view body, const View& view) {
  const auto request = parse_json<PlainJson>(body);
  if (!request.contains("key") || !request["key"].is_string())
    return refused("ringside.bad-request", "the body must be {\"key\": \"...\"}");
  if (view.phase == Phase::joining || !view.has_joined)
    return refused("ringpop.not-ready", "ringpop is not bootstrapped");
  const auto owner = view.ring->owner(request["key"].get_ref<const std::string&>());
  if (!owner) return refused("ringside.no-owner", "the ring is empty");
  PlainJson answer{{"dest", view.ring->server(*owner).address}};
  if (request.contains("ring") && request["ring"] == true)  // set by owner_lookup_body(), not by Ringpop
    answer["ring"] = {{"version", view.ring->version()}, {"checksum", hex32(view.ring->checksum())}};
  return {true, dump(answer)};
}

PlainJson ringpop_member_json(const View& view, const MemberView& member) {
  PlainJson json{{"address", member.address},
                 {"status", ringpop::to_string(member.status)},
                 {"incarnationNumber", member.incarnation},
                 {"dampScore", damp_score(view, member.address)}};
  if (!member.labels.empty())
    json["labels"] = std::map<std::string, std::string>(member.labels.begin(), member.labels.end());
  return json;
}

// Interpolates between the two nearest values, as ringpop-go and ringpop-node do. `sorted` is not empty.
double percentile(const std::vector<double>& sorted, double share) {
  const double at = share * static_cast<double>(sorted.size() + 1);
  if (at < 1) return sorted.front();
  if (at >= static_cast<double>(sorted.size())) return sorted.back();
  const auto below = static_cast<std::size_t>(at);
  return sorted[below - 1] + (at - static_cast<double>(below)) * (sorted[below] - sorted[below - 1]);
}

// Ringpop's histogram of recent gossip periods, in milliseconds as in ringpop-node (ringpop-go: nanoseconds).
PlainJson timing_histogram_json(std::span<const Duration> periods) {
  if (periods.empty()) return PlainJson::object();
  std::vector<double> times;
  for (const Duration time : periods) times.push_back(static_cast<double>(time.count()) / 1e6);
  std::ranges::sort(times);
  const auto count = static_cast<double>(times.size());
  const double sum = std::accumulate(times.begin(), times.end(), 0.0);
  const double mean = sum / count;
  double variance = 0;
  for (const double time : times) variance += (time - mean) * (time - mean) / count;
  return {{"type", "histogram"},
          {"min", times.front()},
          {"max", times.back()},
          {"sum", sum},
          {"variance", variance},
          {"mean", mean},
          {"std_dev", std::sqrt(variance)},
          {"count", times.size()},
          {"median", percentile(times, 0.5)},
          {"p75", percentile(times, 0.75)},
          {"p95", percentile(times, 0.95)},
          {"p99", percentile(times, 0.99)},
          {"p999", percentile(times, 0.999)}};
}

// The response to /admin/stats. Ringpop's tests require exactly these fields (proto/spec/ringpop.md, B.3).
RingpopAnswer stats(const View& view, const RingpopStats& stats) {
  PlainJson members = PlainJson::array();
  for (const auto& row : stats.members) members.push_back(ringpop_member_json(view, row));
  PlainJson servers = PlainJson::array();
  for (const auto& server : view.ring->servers()) servers.push_back(server.address);
  const auto uptime_ms = std::max<std::int64_t>((stats.now - view.started).count(), 1);
  const auto per_second = [&](std::uint64_t calls) {
    return static_cast<double>(calls) * 1000 / static_cast<double>(uptime_ms);
  };
  const PlainJson json{
      {"hooks", nullptr},
      {"membership", {{"checksum", stats.checksum}, {"members", members}}},
      {"process",
       {{"memory",
         {{"rss", stats.rss_bytes}, {"heapTotal", stats.heap_bytes}, {"heapUsed", stats.heap_used_bytes}}},
        {"pid", view.pid}}},
      {"protocol",
       {{"timing", timing_histogram_json(stats.period_times)},
        {"protocolRate", stats.period.count()},
        {"clientRate", per_second(stats.calls_sent)},
        {"serverRate", per_second(stats.calls_received)},
        {"totalRate", per_second(stats.calls_sent + stats.calls_received)}}},
      {"ring",
       {{"servers", servers},
        {"checksum", view.ring->checksum()},
        {"checksums", {{"replica", view.ring->replica_checksum()}}}}},
      {"version", RINGSIDE_VERSION},
      {"timestamp", stats.now.time_since_epoch().count()},
      {"uptime", uptime_ms},
      {"tchannelVersion", "2"}};
  return {true, dump(json)};
}

// The ringpop-node settings that have no ringside option, with the fixed values reported for them.
PlainJson constant_settings() {
  return {{"autoGossip", true},
          {"backpressureEnabled", true},
          {"dampScoringEnabled", false},
          {"discoverProviderHealerBaseProbability", 3},
          {"discoverProviderHealerMaxFailures", 10},
          {"discoverProviderHealerPeriodicEnabled", true},
          {"isCrossPlatform", true},
          {"joinDelayMax", 60'000},
          {"joinDelayMin", 100},
          {"memberBlacklist", PlainJson::array()},
          {"membershipUpdateRollupEnabled", false},
          {"selfEvictionMaxPingRatio", 0.4},
          {"selfEvictionPingEnabled", true}};
}

// Reads one setting into `change`. Returns an error message; empty: the value is accepted.
std::string read_setting(const std::string& name, const PlainJson& value, SettingsChange& change) {
  if (name == "defaultLogLevel" || name == "gossipLogLevel") {
    change.log_level = obs::parse_level(value.is_string() ? value.get<std::string>() : "");
    return change.log_level ? "" : name + " must be one of trace, debug, info, warn, error";
  }
  if (name == "TEST_KEY") {
    if (!value.is_number_integer()) return name + " must be an integer";
    change.test_key = value.get<std::int64_t>();
    return "";
  }
  const std::string restart = name + " cannot change while this node runs; restart it with ";
  if (name == "discoverProviderHealerPeriod") return restart + "gossip.heal.period";
  if (name == "maxInflightRequests") return restart + "forward.in_flight";
  if (constant_settings().contains(name)) return name + " cannot be changed: ringside has no such option";
  return "ringside has no setting '" + name.substr(0, 64) + "'";
}

}  // namespace

std::optional<RingpopAnswer> answer_ringpop_admin(std::string_view endpoint, std::string_view body,
                                                  const View& view,
                                                  const std::function<RingpopStats()>& node) {
  if (endpoint == "/health") return RingpopAnswer{true, "\"ok\""};
  if (endpoint == "/admin/lookup") return answer_lookup(body, view);
  if (endpoint == "/admin/stats") return stats(view, node());
  return std::nullopt;
}

std::optional<RingpopCommand> ringpop_command(std::string_view endpoint) {
  const auto found = std::ranges::find(command_names, endpoint, [](const auto& name) { return name.first; });
  return found == command_names.end() ? std::nullopt : std::optional(found->second);
}

bool changes_something(RingpopCommand command) noexcept {
  return command != RingpopCommand::gossip_status && command != RingpopCommand::damp_req &&
         command != RingpopCommand::config_get;
}

RingpopAnswer done(std::string_view status) {
  return tool_answer(true, {{"status", status}});
}

RingpopAnswer refused(std::string_view type, std::string_view message) {
  return tool_answer(false, {{"type", type}, {"message", message}});
}

RingpopAnswer ticked(std::uint32_t checksum) {
  return tool_answer(true, {{"checksum", checksum}});
}

RingpopAnswer reaped(std::size_t members) {
  return tool_answer(true, {{"status", "ok"}, {"reaped", members}});
}

RingpopAnswer healed(std::span<const std::string> targets, std::string_view error) {
  return tool_answer(true, {{"targets", targets}, {"error", error}});
}

std::optional<std::string> reload_file(std::string_view body) {
  const auto request = parse_json<PlainJson>(body);
  if (!request.contains("file") || !request["file"].is_string()) return std::nullopt;
  return request["file"].get<std::string>();
}

RingpopAnswer damp_scores(std::string_view body, const View& view) {
  const auto request = parse_json<PlainJson>(body);
  if (!request.contains("flappers"))
    return refused("ringpop.server.damp-req.bad-request.flappers-required",
                   "the body must have a list of flappers");
  if (!request["flappers"].is_array())
    return refused("ringpop.server.damp-req.bad-request.flappers-array", "flappers must be a list");
  // A 64 KiB body can name thousands of members and must not delay gossip, so this relies on the binary
  // search in member_at().
  std::set<const MemberView*> asked;
  for (const PlainJson& item : request["flappers"]) {
    if (!item.is_string()) continue;
    if (const auto* member = member_at(view, item.get_ref<const std::string&>())) asked.insert(member);
  }
  PlainJson scores = PlainJson::array();
  for (const MemberView* member : asked)
    scores.push_back({{"member", member->address}, {"dampScore", damp_score(view, member->address)}});
  return tool_answer(true, {{"scores", scores}});
}

RingpopAnswer get_settings(std::string_view body, const RunningSettings& running) {
  PlainJson all = constant_settings();
  all["TEST_KEY"] = running.test_key;
  all["defaultLogLevel"] = obs::to_string(running.log_level);
  all["gossipLogLevel"] = obs::to_string(running.log_level);
  all["discoverProviderHealerPeriod"] = running.config.gossip.heal.period.count();
  all["maxInflightRequests"] = running.config.forward.in_flight;
  const auto wanted = parse_json<PlainJson>(body);
  if (!wanted.is_array()) return tool_answer(true, all);
  PlainJson selected = PlainJson::object();
  for (const auto& [name, value] : all.items())
    if (std::find(wanted.begin(), wanted.end(), PlainJson(name)) != wanted.end()) selected[name] = value;
  return tool_answer(true, selected);
}

Result<SettingsChange, std::string> read_settings_change(std::string_view body) {
  const auto wanted = parse_json<PlainJson>(body);
  if (!wanted.is_object()) return std::string("the body must be an object of settings");
  SettingsChange change;
  for (const auto& [name, value] : wanted.items())
    if (auto error_text = read_setting(name, value, change); !error_text.empty()) return error_text;
  return change;
}

}  // namespace ringside::api

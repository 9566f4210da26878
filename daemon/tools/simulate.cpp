// `ringside simulate` runs the daemon's real gossip and ring code in virtual time, using the user's settings.
// It does not contact a running daemon.
#include <charconv>
#include <cmath>
#include <cstdio>

#include "daemon/base/hex.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/cli/output.hpp"
#include "daemon/config/swim_config.hpp"
#include "daemon/sim/scenario.hpp"

namespace ringside::tools {

using namespace cli;

namespace {

using namespace std::chrono_literals;

constexpr std::int64_t nodes_max = 4096;
constexpr std::int64_t minutes_max = 7 * 24 * 60;
constexpr std::uint64_t available_addresses = 60'000;  // addresses available in the simulated network

// Parses a flag's percentage ("5%", "0.5%" or "5") and returns it in thousandths.
std::uint32_t read_per_mille(const Context& cli, std::string_view flag) {
  const std::string text = cli.get(flag).value_or("0");
  double percent = -1;
  const char* end = text.data() + text.size() - (text.ends_with('%') ? 1 : 0);
  const auto read = std::from_chars(text.data(), end, percent);
  if (read.ec != std::errc() || read.ptr != end || !(percent >= 0 && percent < 100))
    throw Stop(usage, std::string(flag) + " takes a percentage such as 5% or 0.1%, not '" + text + "'");
  const auto rounded = std::lround(percent * 10);
  if (std::abs(percent * 10 - static_cast<double>(rounded)) > 1e-6)
    throw Stop(usage, std::string(flag) + " takes tenths of a percent, not '" + text + "'");
  return static_cast<std::uint32_t>(rounded);
}

// Parses a partition: "40/60@30s" splits the nodes 40:60 at 30 s. It lasts 30 s, or 2 min with "+2m".
sim::Scenario::Partition read_partition(const std::string& text, std::size_t nodes, Duration time) {
  unsigned one = 0, other = 0;
  int read = 0;
  const int fields = std::sscanf(text.c_str(), "%3u/%3u@%n", &one, &other, &read);
  const std::string times = text.substr(static_cast<std::size_t>(read));
  const auto plus = times.find('+');
  const auto at = parse_duration(times.substr(0, plus));
  const auto lasts = parse_duration(plus == times.npos ? "30s" : times.substr(plus + 1));
  if (fields != 2 || read == 0 || one == 0 || other == 0 || one + other != 100 || !at || !lasts)
    throw Stop(usage,
               "--partition takes two percentages that add up to 100 and a time, such as 40/60@30s or "
               "50/50@1m+20s, not '" +
                   text + "'");
  if (*at % 1s != 0s || *lasts % 1s != 0s || *lasts == 0s)
    throw Stop(usage, "--partition takes whole seconds, not '" + times + "'");
  if (*at + *lasts >= time)
    throw Stop(usage, "--partition " + text + " must end before the run does; raise --minutes");
  if (nodes * one / 100 == 0)
    throw Stop(usage,
               "--partition " + text + " disconnects no node: there are " + std::to_string(nodes) + " nodes");
  return {one, *at, *lasts};
}

sim::Scenario read_scenario(const Context& cli, const config::Config& config) {
  sim::Scenario scenario;
  scenario.config = config::swim_config(config);
  scenario.ring_points = static_cast<std::uint32_t>(config.ring.points);
  scenario.notice = config.drain.notice;
  scenario.notify_max = limits::leave_periods * config.gossip.period;
  scenario.nodes = static_cast<std::size_t>(cli.number("--nodes", 10, 1, nodes_max));
  scenario.time = std::chrono::minutes(cli.number("--minutes", 10, 1, minutes_max));
  scenario.seed = static_cast<std::uint64_t>(cli.number("--seed", 1, 0));
  scenario.loss_per_mille = read_per_mille(cli, "--loss");
  scenario.freeze_per_mille = read_per_mille(cli, "--freeze");
  if (const auto text = cli.get("--partition"))
    scenario.partition = read_partition(*text, scenario.nodes, scenario.time);
  if (cli.has("--churn")) {
    const Duration every = cli.duration("--churn", 0ms, 100ms);
    if (scenario.nodes < 3) throw Stop(usage, "--churn needs at least three nodes");
    if (scenario.nodes + static_cast<std::uint64_t>(scenario.time / every) > available_addresses)
      throw Stop(usage, "--churn would need more than " + std::to_string(available_addresses) +
                            " nodes; use a longer time, or fewer --minutes");
    scenario.churn = every;
  }
  scenario.kill =
      static_cast<std::size_t>(cli.number("--kill", 0, 0, static_cast<std::int64_t>(scenario.nodes) - 1));
  return scenario;
}

Json seconds(const std::optional<Duration>& time) {  // null if there is none
  return time ? Json(static_cast<double>(*time / 1ms) / 1000) : Json();
}

Json to_json(const sim::Scenario& scenario, const sim::Report& report) {
  Json out{{"nodes", scenario.nodes}, {"seed", scenario.seed}};
  out["simulated_s"] = seconds(report.simulated);
  out["cold_start_s"] = seconds(report.cold_start);
  out["detections"] = Json::array();
  for (const auto& detection : report.detections)
    out["detections"].push_back({{"name", detection.name},
                                 {"suspected_s", seconds(detection.suspected)},
                                 {"first_out_s", seconds(detection.first)},
                                 {"last_out_s", seconds(detection.last)}});
  out["joined"] = report.joined;
  out["left"] = report.left;
  out["suspicions"] = report.suspicions;
  out["false_alarms"] = report.false_alarms;
  out["lost_while_unreachable"] = report.unreachable_lost;
  out["gossip_bytes_per_node_and_s"] =
      report.node_seconds == 0 ? 0 : report.gossip_bytes / report.node_seconds;
  out["ring_changes"] = report.ring_changes;
  out["disagreements"] = Json::array();
  for (const auto& stretch : report.disagreements)
    out["disagreements"].push_back({{"at_s", seconds(stretch.at)},
                                    {"lasts_s", seconds(stretch.lasts)},
                                    {"worst_percent", stretch.worst_per_mille / 10.0}});
  out["agreed_at_end"] = report.agreed_after.has_value();
  out["agreed_after_s"] = seconds(report.agreed_after);
  out["running_at_end"] = report.running_at_end;
  out["events"] = report.events;
  out["trace_hash"] = hex(report.trace_hash, 16);
  return out;
}

std::string format_seconds(const Json& value) {
  if (value.is_null()) return "never";
  char text[32];
  std::snprintf(text, sizeof text, "%.1f s", value.get<double>());
  return text;
}

std::string agreement_text(const Json& report) {
  const Json& after = report["agreed_after_s"];
  if (after.is_null())
    return "disagree, and still did " + format_seconds(seconds(sim::settle_limit)) + " later";
  return after.get<double>() > 0 ? "agreed " + format_seconds(after) + " later" : "agree";
}

std::string render_report(const Json& report) {
  std::string out;
  const auto row = [&out](const std::string& name, const std::string& value) {
    out += padded(name, 24) + "  " + value + "\n";
  };
  row("cold start", "all agree after " + format_seconds(report["cold_start_s"]));
  for (const auto& dead : report["detections"])
    row(dead["name"].get<std::string>() + " killed",
        "suspected after " + format_seconds(dead["suspected_s"]) + ", removed from the first ring after " +
            format_seconds(dead["first_out_s"]) + ", from the last after " +
            format_seconds(dead["last_out_s"]));
  if (report["joined"] > 0)
    row("churn", report["joined"].dump() + " joined, " + report["left"].dump() + " left");
  row("suspicions", report["suspicions"].dump() + " of nodes that were running and reachable");
  row("false alarms", report["false_alarms"].dump() + " of them declared faulty; " +
                          report["lost_while_unreachable"].dump() +
                          " declared faulty while frozen or disconnected");
  row("gossip", report["gossip_bytes_per_node_and_s"].dump() + " bytes per node per second");
  row("ring changes", report["ring_changes"].dump() + " in total, over all nodes");
  if (report["disagreements"].empty()) row("owners", "the nodes agreed throughout");
  for (const auto& stretch : report["disagreements"])
    row("owners", "from " + format_seconds(stretch["at_s"]) + " for " + format_seconds(stretch["lasts_s"]) +
                      " up to " + stretch["worst_percent"].dump() + " % of lookups differ");
  row("at the end", report["running_at_end"].dump() + " nodes run, and they " + agreement_text(report));
  row("trace", report["trace_hash"].get<std::string>() + ", " + report["events"].dump() + " events");
  return out;
}

}  // namespace

void simulate(const Context& cli) {
  const auto scenario = read_scenario(cli, load_settings(cli, cli.rest).config);
  const auto print_line = [&](const std::string& line) { cli.err << line << "\n" << std::flush; };
  sim::Watcher watcher{.progress = print_line, .trace = {}};
  if (cli.has("--trace")) watcher.trace = print_line;
  const auto report = to_json(scenario, sim::run_scenario(scenario, watcher));
  print(cli, report.dump(2), "", [&] { return render_report(report); });
  if (report["agreed_at_end"] != true) throw Stop(failed);
}

}  // namespace ringside::tools

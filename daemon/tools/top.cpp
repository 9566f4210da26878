// top: the members of the cluster with their requests and errors per second, updated periodically. With
// --browser it opens the page of the node instead.
#include <unistd.h>

#include <algorithm>
#include <iostream>

#include "daemon/cli/api_client.hpp"
#include "daemon/run/process.hpp"

namespace ringside::tools {

using namespace cli;

namespace {

struct Poll {
  Instant at{};
  Json cluster{};  // GET /v1/cluster. Its counters begin with the start of each member
};

Poll poll_cluster(Terminal& terminal, const Arguments& arguments) {
  const Instant at = terminal.now();
  return {at, ask(terminal, arguments, {"/v1/cluster"})};
}

// Returns null unless the member answered both polls and did not restart between them.
const Json* report_before(const Poll& before, const Json& member) {
  for (const Json& each : before.cluster.at("members")) {
    if (each.at("address") != member.at("address") || each.at("report").is_null()) continue;
    const Json& report = each.at("report");
    return report.at("self").at("boot_id") == member.at("report").at("self").at("boot_id") ? &report
                                                                                           : nullptr;
  }
  return nullptr;
}

// Rounds to one decimal place.
double rounded(double value) {
  return static_cast<double>(static_cast<std::int64_t>(value * 10 + 0.5)) / 10;
}

// The upper bound of the histogram's bucket that holds the 99th percentile, in milliseconds.
Json p99_ms(const Json& before, const Json& now) {
  const Json &bounds = now.at("bounds_us"), &counts = now.at("counts");
  std::vector<double> more;
  double all = 0;
  for (std::size_t i = 0; i < counts.size(); ++i) {
    more.push_back(counts[i].get<double>() - before.at("counts").at(i).get<double>());
    all += more.back();
  }
  double seen = 0;
  for (std::size_t i = 0; i < bounds.size() && all > 0; ++i)
    if ((seen += more[i]) >= all * 0.99) return bounds[i].get<double>() / 1000;
  return nullptr;
}

Json member_since(const Poll& before, const Json& member, double seconds) {
  Json row{{"name", member.at("name")},
           {"status", member.at("status")},
           {"app", member.at("app")},
           {"share", member.at("share")}};
  if (member.at("report").is_null()) return row;
  const Json* earlier = report_before(before, member);
  if (earlier == nullptr || seconds <= 0) return row;
  const Json &then = earlier->at("traffic"), &now = member.at("report").at("traffic");
  const auto rate = [&](const char* counter) {
    return rounded((now.at(counter).get<double>() - then.at(counter).get<double>()) / seconds);
  };
  row["local_per_s"] = rate("local");
  row["forwarded_per_s"] = rate("forwarded");
  row["received_per_s"] = rate("received");
  row["errors_per_s"] = rate("errors");
  row["p99_ms"] = p99_ms(then.at("latency"), now.at("latency"));
  row["in_flight"] = now.at("in_flight");
  return row;
}

Json changes_between(const Poll& before, const Poll& now) {
  const double seconds = std::chrono::duration<double>(now.at - before.at).count();
  Json members = Json::array();
  for (const Json& member : now.cluster.at("members"))
    members.push_back(member_since(before, member, seconds));
  return {{"asked", now.cluster.at("asked")},
          {"answered", now.cluster.at("answered")},
          {"members", std::move(members)}};
}

std::string render_top(const Json& seen) {
  const std::vector<Column> columns{{"NAME", "name"},
                                    {"STATUS", "status"},
                                    {"APP", "app"},
                                    {"KEYS", percent_at("share")},
                                    {"LOCAL/S", "local_per_s"},
                                    {"FORWARDED/S", "forwarded_per_s"},
                                    {"RECEIVED/S", "received_per_s"},
                                    {"ERRORS/S", "errors_per_s"},
                                    {"P99 MS", "p99_ms"},
                                    {"IN FLIGHT", "in_flight"}};
  return table_of(seen.at("members"), columns) + text_at(seen, "answered") + " of " + text_at(seen, "asked") +
         " members answered\n";
}

int open_browser(Terminal& terminal, const Arguments& arguments) {
  for (const char* other : {"--every", "--times"}) arguments.allow_one_of({"--browser", other});
  const Endpoint api = api_address(terminal, arguments);
  if (api.address.is_unix())
    throw Stop(usage, "browsers cannot reach a unix socket; add an address to listen.api, as 127.0.0.1:7600");
  body_of(fetch_or_stop(api, request_for(terminal, {"/ui"})));  // a failure names the remedy
  const std::string link = (api.address.tls ? "" : "http://") + api.address.to_string() + "/ui";
  terminal.out << link << "\n";
  const bool has_screen = std::ranges::any_of(terminal.environment, [](const auto& variable) {
    return variable.first == "DISPLAY" || variable.first == "WAYLAND_DISPLAY";
  });
  const run::Command open{
      .words = {"xdg-open", link}, .environment = terminal.environment, .output = "/dev/null"};
  if (has_screen && !run::start_process(open))
    terminal.err << "there is no xdg-open here; open the link in a browser\n";
  return ok;
}

}  // namespace

int top(Terminal& terminal, const Arguments& arguments) {
  if (arguments.has("--browser")) return open_browser(terminal, arguments);
  const Millis every = arguments.duration("--every", Millis{2000}, Millis{100});
  const auto times = arguments.number("--times", 0, 0);
  const bool screen = &terminal.out == &std::cout && ::isatty(STDOUT_FILENO) == 1;
  Poll before = poll_cluster(terminal, arguments);
  for (std::int64_t i = 0; times == 0 || i < times; ++i) {
    terminal.sleep(every);
    Poll now = poll_cluster(terminal, arguments);
    const Json seen = changes_between(before, now);
    if (!wants_text(arguments))
      terminal.out << seen.dump() << "\n";
    else
      terminal.out << (screen ? "\x1b[H\x1b[J" : "") << render_top(seen);
    terminal.out << std::flush;
    before = std::move(now);
  }
  return ok;
}

}  // namespace ringside::tools

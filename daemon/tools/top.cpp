// `ringside top` periodically shows each member's request and error rates, and the slowest keys. With
// --browser, it opens the node's web UI instead.
#include <unistd.h>

#include <iostream>

#include "daemon/cli/http_client.hpp"
#include "daemon/cli/render.hpp"
#include "daemon/run/process.hpp"

namespace ringside::tools {

using namespace cli;

namespace {

constexpr std::size_t top_keys = 10;  // as many slow keys as fit on a screen below a few members

// One snapshot of the cluster's counters.
struct Poll {
  Instant at{};
  Json cluster{};  // response of GET /v1/cluster; counters are totals since each member started
};

// Returns the member's report in the previous poll; null if the member missed that poll or restarted since.
const Json* previous_report(const Poll& before, const Json& member) {
  for (const Json& each : before.cluster.at("members")) {
    if (each.at("address") != member.at("address") || each.at("report").is_null()) continue;
    const Json::json_pointer boot("/report/self/boot_id");
    return each.at(boot) == member.at(boot) ? &each.at("report") : nullptr;
  }
  return nullptr;
}

// Estimates the 99th percentile, in milliseconds, of the latencies recorded between two snapshots of a
// histogram. The estimate is the upper bound of the bucket that contains it.
Json p99_ms(const Json& before, const Json& now) {
  const Json &bounds = now.at("bounds_us"), &counts = now.at("counts");
  std::vector<double> new_counts;
  double all = 0;
  for (std::size_t i = 0; i < counts.size(); ++i) {
    new_counts.push_back(counts[i].get<double>() - before.at("counts").at(i).get<double>());
    all += new_counts.back();
  }
  double seen = 0;
  for (std::size_t i = 0; i < bounds.size() && all > 0; ++i)
    if ((seen += new_counts[i]) >= all * 0.99) return bounds[i].get<double>() / 1000;
  return nullptr;
}

// Returns a member's table row, with its rates since the previous poll, which was `seconds` ago.
Json member_rates_since(const Poll& before, const Json& member, double seconds) {
  Json row{{"name", member.at("name")},
           {"status", member.at("status")},
           {"app", member.at("app")},
           {"share", member.at("share")}};
  const Json* earlier = member.at("report").is_null() ? nullptr : previous_report(before, member);
  if (earlier == nullptr || seconds <= 0) return row;
  const Json &then = earlier->at("traffic"), &now = member.at("report").at("traffic");
  const auto rate = [&](const char* counter) {
    const double value = (now.at(counter).get<double>() - then.at(counter).get<double>()) / seconds;
    return static_cast<double>(static_cast<std::int64_t>(value * 10 + 0.5)) / 10;  // to one decimal place
  };
  for (const char* counter : {"local", "forwarded", "received", "errors"})
    row[counter + std::string("_per_s")] = rate(counter);
  row["p99_ms"] = p99_ms(then.at("latency"), now.at("latency"));
  row["in_flight"] = now.at("in_flight");
  row["app_p99_ms"] = p99_ms(then.at("app_latency"), now.at("app_latency"));
  row["waiting"] = now.at("waiting");
  return row;
}

Json changes_between(const Poll& before, const Poll& now) {
  const double seconds = std::chrono::duration<double>(now.at - before.at).count();
  Json members = Json::array();
  for (const Json& member : now.cluster.at("members"))
    members.push_back(member_rates_since(before, member, seconds));
  Json keys = now.cluster.at("slow_keys");
  while (keys.size() > top_keys) keys.erase(keys.size() - 1);
  return {{"asked", now.cluster.at("asked")},
          {"answered", now.cluster.at("answered")},
          {"members", std::move(members)},
          {"slow_keys", std::move(keys)}};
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
                                    {"APP P99 MS", "app_p99_ms"},
                                    {"IN FLIGHT", "in_flight"},
                                    {"WAITING", "waiting"}};
  const Json& keys = seen.at("slow_keys");
  return table_of(seen.at("members"), columns) + text_at(seen, "answered") + " of " + text_at(seen, "asked") +
         " members responded\n" + (keys.empty() ? "" : "\n" + render_slow_keys(keys));
}

void open_browser(const Context& cli) {
  for (const char* other : {"--every", "--times"}) cli.allow_one_of({"--browser", other});
  const Endpoint api = api_address(cli);
  if (api.address.is_unix())
    throw Stop(usage,
               "browsers cannot reach a unix socket; add an address to listen.api, such as 127.0.0.1:7600");
  body_of(fetch(api, {"/ui"}));  // checks the page first, so that an error is shown here with its remedy
  const std::string link = (api.address.tls ? "" : "http://") + api.address.to_string() + "/ui";
  cli.out << link << "\n";
  const bool has_screen = cli.variable("DISPLAY") || cli.variable("WAYLAND_DISPLAY");
  const run::Command open{.words = {"xdg-open", link}, .environment = cli.environment, .output = "/dev/null"};
  if (has_screen && !run::start_process(open))
    cli.err << "xdg-open was not found; open the link in a browser\n";
}

}  // namespace

void top(const Context& cli) {
  if (cli.has("--browser")) return open_browser(cli);
  const Millis every = cli.duration("--every", Millis{2000}, Millis{100});
  const auto times = cli.number("--times", 0, 0);
  const bool is_terminal = &cli.out == &std::cout && ::isatty(STDOUT_FILENO) == 1;
  Poll before{cli.now(), ask(cli, {"/v1/cluster"})};
  for (std::int64_t i = 0; times == 0 || i < times; ++i) {
    cli.sleep(every);
    Poll now{cli.now(), ask(cli, {"/v1/cluster"})};
    const Json seen = changes_between(before, now);
    const std::string clear = is_terminal ? "\x1b[H\x1b[J" : "";
    cli.out << (wants_text(cli) ? clear + render_top(seen) : seen.dump() + "\n") << std::flush;
    before = std::move(now);
  }
}

}  // namespace ringside::tools

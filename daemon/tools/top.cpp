// top: the members of the cluster with their requests and errors per second, updated periodically.
#include <unistd.h>

#include <iostream>
#include <nlohmann/json.hpp>

#include "daemon/cli/api_client.hpp"
#include "daemon/cli/output.hpp"

namespace ringside::tools {

using namespace cli;

namespace {

using Json = nlohmann::ordered_json;
using Rows = std::vector<std::vector<std::string>>;

struct Look {
  Instant at{};
  Json cluster{};  // GET /v1/cluster. Its counters begin with the start of each member
};

Look look(Terminal& terminal, const Arguments& arguments) {
  const Instant at = terminal.now();
  return {at, Json::parse(ask(terminal, arguments, "/v1/cluster"))};
}

// Returns null unless the member answered both polls and did not restart between them.
const Json* report_before(const Look& before, const Json& member) {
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

Json member_since(const Look& before, const Json& member, double seconds) {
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

Json changes_between(const Look& before, const Look& now) {
  const double seconds = std::chrono::duration<double>(now.at - before.at).count();
  Json members = Json::array();
  for (const Json& member : now.cluster.at("members"))
    members.push_back(member_since(before, member, seconds));
  return {{"asked", now.cluster.at("asked")},
          {"answered", now.cluster.at("answered")},
          {"members", std::move(members)}};
}

std::string shown(const Json& row, const char* name) {
  return row.contains(name) && !row.at(name).is_null() ? row.at(name).dump() : "-";
}

std::string text_of(const Json& seen) {
  Rows rows{{"NAME", "STATUS", "APP", "KEYS", "LOCAL/S", "FORWARDED/S", "RECEIVED/S", "ERRORS/S", "P99 MS",
             "IN FLIGHT"}};
  for (const Json& row : seen.at("members"))
    rows.push_back({row.at("name"), row.at("status"), row.at("app"), percent(row.at("share").get<double>()),
                    shown(row, "local_per_s"), shown(row, "forwarded_per_s"), shown(row, "received_per_s"),
                    shown(row, "errors_per_s"), shown(row, "p99_ms"), shown(row, "in_flight")});
  return table(rows) + seen.at("answered").dump() + " of " + seen.at("asked").dump() + " members answered\n";
}

}  // namespace

int top(Terminal& terminal, const Arguments& arguments) {
  const Millis every = arguments.duration("--every", Millis{2000}, Millis{100});
  const auto times = arguments.number("--times", 0, 0);
  const bool screen = &terminal.out == &std::cout && ::isatty(STDOUT_FILENO) == 1;
  Look before = look(terminal, arguments);
  for (std::int64_t i = 0; times == 0 || i < times; ++i) {
    terminal.sleep(every);
    Look now = look(terminal, arguments);
    const Json seen = changes_between(before, now);
    if (!for_people(arguments))
      terminal.out << seen.dump() << "\n";
    else
      terminal.out << (screen ? "\x1b[H\x1b[J" : "") << text_of(seen);
    terminal.out << std::flush;
    before = std::move(now);
  }
  return ok;
}

}  // namespace ringside::tools

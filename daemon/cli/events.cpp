// `events` and `logs` print one line per event or log entry. With -f, `events` reconnects and resumes after
// the last event it printed, so that none is lost or printed twice. `logs` exits when the node stops.
#include <algorithm>

#include "daemon/api/json_body.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/cli/http_client.hpp"
#include "proto/http/message.hpp"

namespace ringside::cli {
namespace {

constexpr Millis reconnect_delay{1000};
constexpr Millis silence_max = 3 * Millis(limits::event_comment_time);  // three missed keepalives: reconnect
constexpr Millis log_silence_max = std::chrono::hours(24);

// Returns the share of the hash space that a list of ranges covers.
std::string share_of(const Json& ranges) {
  double hashes = 0;
  for (const Json& range : ranges)
    hashes += static_cast<double>(std::stoul(text_at(range, "to"), nullptr, 16)) -
              static_cast<double>(std::stoul(text_at(range, "from"), nullptr, 16)) + 1;
  return percent(hashes / 4294967296.0);
}

std::string describe_member(const Json& data) {
  std::string line =
      text_at(data, "name") + " at " + text_at(data, "address") + ", " + text_at(data, "status");
  if (text_at(data, "app") == "down") line += ", app down";
  if (!data.at("before").is_null() && data.at("before") != data.at("status"))
    line += ", was " + text_at(data, "before");
  return line;
}

std::string describe_ring(const Json& data) {
  std::string line = "version " + data.at("version").dump();
  for (const Json& cause : data.at("cause"))
    line += ", " + text_at(cause, "name") + " " + text_at(cause, "change");
  return line + ", gained " + share_of(data.at("gained")) + ", lost " + share_of(data.at("lost"));
}

std::string describe_event(std::string_view type, const Json& data) {
  if (type == "reset")
    return text_at(data, "name") + " is " + text_at(data, "phase") + ", ring version " +
           data.at("ring").at("version").dump() + ", " + std::to_string(data.at("members").size()) + " known";
  if (type == "ring-changed") return describe_ring(data);
  if (type.starts_with("member-")) return describe_member(data);
  if (type.starts_with("partition-"))
    return data.at("faulty").dump() + " of the other members are faulty, " + data.at("living").dump() +
           " are alive";
  if (data.contains("state"))
    return text_at(data, "state") + (data.contains("reason") ? ": " + text_at(data, "reason") : "");
  return "";
}

// Parses server-sent events and prints each one as it arrives. Implements only the subset of the format
// (WHATWG HTML 9.2.6) that ringside sends.
struct EventPrinter {
  struct Event {
    std::string id{}, type{}, data{};
  };
  const Context& cli;
  std::int64_t events_left;  // events still to print (--count)
  Event next{};              // the event that is being received
  std::string last_id{};

  void handle_line(std::string_view line) {
    if (line.starts_with("id: ")) next.id = line.substr(4);
    if (line.starts_with("event: ")) next.type = line.substr(7);
    if (line.starts_with("data: ")) next.data = line.substr(6);
    if (!line.empty()) return;
    last_id = next.id;
    // The `reset` event, which carries the initial state, does not count towards --count.
    if (next.type == "reset" || (!next.type.empty() && events_left-- > 0))
      cli.out << format(Json::parse(next.data)) << "\n" << std::flush;
    next = {.id = last_id};
  }

  [[nodiscard]] std::string format(const Json& data) const {
    if (!wants_text(cli)) return Json{{"id", next.id}, {"type", next.type}, {"data", data}}.dump();
    const std::string more = describe_event(next.type, data);
    return printable(text_at(data, "at") + "  " +
                     (more.empty() ? next.type : padded(next.type, 14) + " " + more));
  }
};

bool is_ok(const HttpResponse& head) {
  return head.status == 200;
}

}  // namespace

void events(const Context& cli) {
  const Endpoint api = api_address(cli);
  const bool follow = cli.has("--follow");
  constexpr Millis no_limit = std::chrono::hours(10 * 365 * 24);
  const Instant end = cli.now() + cli.duration("--for", no_limit, Millis{1});
  EventPrinter printer{cli, cli.number("--count", std::numeric_limits<std::int64_t>::max(), 1)};
  const auto over = [&] { return printer.events_left <= 0 || cli.now() >= end; };
  const auto types = cli.get("--types");
  const std::string path = std::string("/v1/events?follow=") + (follow ? "true" : "false") +
                           (types ? "&types=" + http::percent_encode(*types) : std::string());
  bool connected_before = false, has_warned = false;
  const auto begin = [&](const HttpResponse& head) {
    if (!is_ok(head)) return false;
    connected_before = true;
    has_warned = false;
    return true;
  };
  while (!connected_before || !over()) {
    HttpRequest request{path};
    if (!printer.last_id.empty()) request.fields.emplace_back("Last-Event-ID", printer.last_id);
    printer.next = {.id = printer.last_id};
    std::string buffer;
    const auto on_body_piece = [&](std::string_view piece) {
      take_lines(buffer, piece, [&](std::string_view line) { printer.handle_line(line); });
    };
    const auto response = attempt([&] {
      return fetch(api, request, follow ? silence_max : ask_timeout, {begin, on_body_piece, over, end});
    });
    if (over() || (response && is_ok(*response) && !follow)) return;
    if (response && !is_ok(*response) && response->status != 503) throw failure_of(response);
    if (!follow || !connected_before)
      throw response ? Stop(failed, "the node has too many subscribers; try again later") : response.error();
    if (!std::exchange(has_warned, true))
      cli.err << "ringside: the connection to " << api.address.to_string() << " was closed; reconnecting\n"
              << std::flush;
    cli.sleep(std::min<Duration>(reconnect_delay, end - cli.now()));
  }
}

void logs(const Context& cli) {
  const bool follow = cli.has("--follow");
  const std::string path = std::string("/v1/logs?follow=") + (follow ? "true" : "false") +
                           "&level=" + http::percent_encode(cli.get("--level").value_or("info"));
  std::string buffer;
  const auto print_piece = [&](std::string_view piece) {
    if (!wants_text(cli))  // a plain-text log line is wrapped in a JSON object
      take_lines(buffer, piece, [&](std::string_view line) {
        if (line.empty()) return;
        const bool is_json = Json::parse(line, nullptr, false).is_object();
        cli.out << (is_json ? std::string(line) : api::dump(Json{{"line", line}})) << "\n";
      });
    else if (piece != "\n")  // the node sends a lone newline for an empty log; it is not printed
      cli.out << piece;
    cli.out << std::flush;
  };
  const auto response = fetch(api_address(cli), {path}, follow ? log_silence_max : ask_timeout,
                              {.head = is_ok, .body = print_piece});
  if (!is_ok(response)) throw failure_of(response);
}

}  // namespace ringside::cli

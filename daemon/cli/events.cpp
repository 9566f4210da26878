// events, logs: print one line for each event or log line. With -f, a broken event stream resumes after the
// last event, so that none is lost or printed twice. The log stream ends when its node stops.
#include <algorithm>

#include "daemon/api/json_body.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/cli/api_client.hpp"
#include "proto/http/message.hpp"

namespace ringside::cli {
namespace {

constexpr Millis reconnect_pause{1000};
constexpr Millis silence_max = 3 * Millis(limits::event_comment_time);  // idle streams send comments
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

// Server-sent events (WHATWG HTML 9.2.6, as far as ringside uses it), printed as they arrive.
class EventPrinter {
 public:
  EventPrinter(Terminal& terminal, bool json, std::int64_t most)
      : terminal_(terminal), json_(json), most_(most) {}

  void take(std::string_view piece) {
    take_lines(buffer_, piece, [this](std::string_view line) {
      if (line.empty()) return finish();
      if (line.starts_with("id: ")) id_ = line.substr(4);
      if (line.starts_with("event: ")) type_ = line.substr(7);
      if (line.starts_with("data: ")) data_ = line.substr(6);
    });
  }
  void reconnected() {
    buffer_.clear();
    id_ = last_id_;
    type_.clear();
    data_.clear();
  }
  [[nodiscard]] const std::string& last_id() const { return last_id_; }
  [[nodiscard]] bool done() const { return printed_ >= most_; }

 private:
  // The `reset` event, which carries the initial state, does not count towards --count.
  void finish() {
    last_id_ = id_;
    if (!type_.empty() && (!done() || type_ == "reset")) print_event(Json::parse(data_));
    if (!type_.empty() && type_ != "reset") ++printed_;
    type_.clear();
    data_.clear();
  }

  void print_event(const Json& data) {
    std::string line;
    if (json_) {
      line = Json{{"id", last_id_}, {"type", type_}, {"data", data}}.dump();
    } else {
      const std::string more = describe_event(type_, data);
      line = printable(text_at(data, "at") + "  " + (more.empty() ? type_ : padded(type_, 14) + " " + more));
    }
    terminal_.out << line << "\n" << std::flush;
  }

  Terminal& terminal_;
  bool json_;
  std::int64_t most_, printed_ = 0;
  std::string buffer_, id_, type_, data_, last_id_;
};

bool is_ok(const HttpResponse& head) {
  return head.status == 200;
}

std::string follow_parameter(const Arguments& arguments) {
  return std::string("?follow=") + (arguments.has("--follow") ? "true" : "false");
}

}  // namespace

int events(Terminal& terminal, const Arguments& arguments) {
  const Endpoint api = api_address(terminal, arguments);
  const bool follow = arguments.has("--follow");
  constexpr Millis no_limit = std::chrono::hours(10 * 365 * 24);
  const Instant end = terminal.now() + arguments.duration("--for", no_limit, Millis{1});
  EventPrinter printer(terminal, !wants_text(arguments),
                       arguments.number("--count", std::numeric_limits<std::int64_t>::max(), 1));
  const auto over = [&] { return printer.done() || terminal.now() >= end; };
  const auto types = arguments.get("--types");
  const std::string path = "/v1/events" + follow_parameter(arguments) +
                           (types ? "&types=" + http::percent_encode(*types) : std::string());
  bool connected_before = false, warned = false;
  for (;;) {
    HttpRequest request = request_for(terminal, {path});
    if (!printer.last_id().empty()) request.fields.emplace_back("Last-Event-ID", printer.last_id());
    printer.reconnected();
    const auto response = fetch(api, request, follow ? silence_max : ask_timeout,
                                {.head =
                                     [&](const HttpResponse& head) {
                                       if (!is_ok(head)) return false;
                                       connected_before = true;
                                       warned = false;
                                       return true;
                                     },
                                 .body = [&](std::string_view piece) { printer.take(piece); },
                                 .over = over,
                                 .end = end});
    if (over()) return ok;
    if (response && !is_ok(*response) && response->status != 503) throw Stop(failed, problem_text(*response));
    if (response && is_ok(*response) && !follow) return ok;
    if (!follow || !connected_before) {
      if (!response) throw response.error().stop();
      throw Stop(failed, "the node accepts no more subscriptions; try again later");
    }
    if (!std::exchange(warned, true))
      terminal.err << "ringside: the connection to " << api.address.to_string()
                   << " has ended; reconnecting\n"
                   << std::flush;
    terminal.sleep(std::min<Duration>(reconnect_pause, end - terminal.now()));
    if (over()) return ok;
  }
}

int logs(Terminal& terminal, const Arguments& arguments) {
  const std::string path = "/v1/logs" + follow_parameter(arguments) +
                           "&level=" + http::percent_encode(arguments.get("--level").value_or("info"));
  std::string buffer;
  const auto print_piece = [&](std::string_view piece) {
    if (!wants_text(arguments))  // a plain-text log line is wrapped in a JSON object
      take_lines(buffer, piece, [&](std::string_view line) {
        if (line.empty()) return;
        const bool is_json = Json::parse(line, nullptr, false).is_object();
        terminal.out << (is_json ? std::string(line) : api::dump(Json{{"line", line}})) << "\n";
      });
    else if (piece != "\n")  // an empty log
      terminal.out << piece;
    terminal.out << std::flush;
  };
  const auto response = fetch_or_stop(api_address(terminal, arguments), request_for(terminal, {path}),
                                      arguments.has("--follow") ? log_silence_max : ask_timeout,
                                      {.head = is_ok, .body = print_piece});
  if (!is_ok(response)) throw Stop(failed, problem_text(response));
  return ok;
}

}  // namespace ringside::cli

#include "daemon/api/ringpop/ringpop_trace.hpp"

#include <algorithm>
#include <cctype>

#include "daemon/api/json_body.hpp"
#include "daemon/base/address.hpp"
#include "daemon/base/limits.hpp"

namespace ringside::api {
namespace {

using PlainJson = nlohmann::json;
using ErrorText = std::string;  // an error message; empty: success

constexpr std::string_view event_name = "membership.checksum.update";
constexpr const char* default_target = "/trace/membership.checksum.update";

// Converts "host-port" and "host_port" to "hostPort".
std::string camel_case(const std::string& key) {
  std::string out;
  bool capitalize_next = false;
  for (const char c : key) {
    if (c == '-' || c == '_') {
      capitalize_next = true;
      continue;
    }
    out += capitalize_next ? static_cast<char>(std::toupper(static_cast<unsigned char>(c))) : c;
    capitalize_next = false;
  }
  return out;
}

PlainJson with_camel_case(const PlainJson& object) {
  PlainJson out = PlainJson::object();
  for (const auto& [key, value] : object.items())
    out[camel_case(key)] = value.is_object() ? with_camel_case(value) : value;
  return out;
}

ErrorText invalid_option_error(std::string_view option, std::string_view reason) {
  return "`" + std::string(option) + "` option is invalid because " + std::string(reason);
}

// Reads a string field of the sink; `otherwise` is the default.
ErrorText read_text(const PlainJson& sink, const char* key, const char* otherwise, std::string& out) {
  out = otherwise;
  if (!sink.contains(key)) return "";
  if (!sink[key].is_string()) return invalid_option_error(key, "it is not a string");
  out = sink[key].get<std::string>();
  return out.empty() || out.size() > limits::trace_text_bytes
             ? invalid_option_error(key, "it is empty or too long")
             : "";
}

ErrorText read_log_sink(const PlainJson& json, TraceSink& out) {
  std::string level;
  if (auto error_text = read_text(json, "message", default_target, out.message); !error_text.empty())
    return error_text;
  if (auto error_text = read_text(json, "level", "info", level); !error_text.empty()) return error_text;
  const auto found = obs::parse_level(level);
  if (!found) return invalid_option_error("level", "it is not trace, debug, info, warn or error");
  out.level = *found;
  return "";
}

ErrorText read_tchannel_sink(const PlainJson& json, TraceSink& out) {
  if (auto error_text = read_text(json, "hostPort", "", out.address); !error_text.empty()) return error_text;
  if (auto error_text = read_text(json, "serviceName", "ringpop", out.service); !error_text.empty())
    return error_text;
  if (auto error_text = read_text(json, "endpoint", default_target, out.endpoint); !error_text.empty())
    return error_text;
  const auto address = parse_address(out.address);
  if (!address || address->is_unix() || address->port == 0)
    return invalid_option_error("hostPort", "it is not host:port");
  return "";
}

ErrorText read_sink(const PlainJson& json, TraceSink& out) {
  if (!json.contains("sink") || !json["sink"].is_object())
    return invalid_option_error("sink", "it is missing");
  const PlainJson& sink = json["sink"];
  std::string type;
  if (auto error_text = read_text(sink, "type", "", type); !error_text.empty()) return error_text;
  if (type == "log") return read_log_sink(sink, out);
  out.kind = TraceSink::Kind::tchannel;
  return type == "tchannel" ? read_tchannel_sink(sink, out)
                            : invalid_option_error("sink", "its type is unknown");
}

ErrorText read_event(std::string_view body, PlainJson& out) {
  if (const auto fault = read_json(body, out)) return invalid_option_error("opts", *fault);
  if (!out.is_object()) return invalid_option_error("opts", "is missing");
  out = with_camel_case(out);
  return out.contains("event") && out["event"] == event_name ? ""
                                                             : invalid_option_error("event", "it is unknown");
}

ErrorText read_expiry(const PlainJson& json, WallTime now, WallTime& until) {
  const bool is_relative = json.contains("expiresIn");
  const char* key = is_relative ? "expiresIn" : "expiresAt";
  if (is_relative == json.contains("expiresAt"))
    return invalid_option_error("expires", "must specify exactly one of expiresAt, expiresIn");
  if (!json[key].is_number_unsigned()) return invalid_option_error(key, "it is not a number of milliseconds");
  constexpr auto longest = static_cast<std::uint64_t>(Millis(limits::trace_time).count());
  const auto now_ms = static_cast<std::uint64_t>(now.time_since_epoch().count());
  const auto given = json[key].get<std::uint64_t>();
  const std::uint64_t left = is_relative ? given : given - std::min(given, now_ms);
  if (left > longest) return invalid_option_error(key, "it is more than 24 hours away");
  until = now + Millis(static_cast<std::int64_t>(left));
  return "";
}

}  // namespace

Result<TraceRequest, std::string> read_trace_request(std::string_view body, WallTime now) {
  TraceRequest request;
  PlainJson json;
  if (auto error_text = read_event(body, json); !error_text.empty()) return error_text;
  if (auto error_text = read_expiry(json, now, request.until); !error_text.empty()) return error_text;
  if (auto error_text = read_sink(json, request.sink); !error_text.empty()) return error_text;
  return request;
}

Result<TraceSink, std::string> read_trace_sink(std::string_view body) {
  TraceSink sink;
  PlainJson json;
  if (auto error_text = read_event(body, json); !error_text.empty()) return error_text;
  if (auto error_text = read_sink(json, sink); !error_text.empty()) return error_text;
  return sink;
}

std::string trace_report(std::string_view self, WallTime now, std::uint32_t checksum, const View& view) {
  PlainJson counts = PlainJson::object();
  for (const auto status : ringpop::statuses)
    counts[std::string(ringpop::to_string(status))] =
        std::ranges::count(view.members, status, &MemberView::status);
  return dump(PlainJson{{"id", self},
                        {"address", self},
                        {"timestamp", now.time_since_epoch().count()},
                        {"checksum", checksum},
                        {"membershipStatusCounts", counts}});
}

}  // namespace ringside::api

// POST /v1/scatter, which sends one request to many app instances and returns a line of JSON for each
// response.
#include "daemon/api/scatter.hpp"

#include <algorithm>
#include <array>

#include "daemon/api/json_body.hpp"
#include "daemon/api/reads.hpp"
#include "daemon/base/text.hpp"
#include "daemon/base/utf8.hpp"
#include "proto/http/message.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::api {
namespace {

using ErrorText = std::string;  // an error message of one sentence; empty: success

// --- the request

ErrorText read_path(const Json& value, Scatter& scatter) {
  if (value.is_string()) scatter.path = value.get<std::string>();
  const bool is_valid = scatter.path.starts_with('/') && http::all_of(scatter.path, http::target_byte);
  return is_valid ? "" : R"(path must be the percent-encoded path of a request, such as "/online")";
}

ErrorText read_method(const Json& value, Scatter& scatter) {
  if (value.is_string()) scatter.method = value.get<std::string>();
  const bool is_valid = value.is_string() && http::all_of(scatter.method, http::token_byte) &&
                        scatter.method.size() <= limits::method_bytes && scatter.method != "CONNECT";
  return is_valid ? "" : R"(method must be an HTTP method, such as "POST")";
}

// Whether ringside sets this header itself, in which case the client may not list it in "headers".
bool is_set_by_ringside(std::string_view name) {
  const http::Name known = http::name_of(name);
  return known == http::Name::host || known == http::Name::ringside_timeout || http::is_hop_by_hop(known);
}

ErrorText read_headers(const Json& value, Scatter& scatter) {
  if (!value.is_object()) return R"(headers must be an object, such as {"Accept": "text/plain"})";
  if (value.size() > limits::scatter_fields)
    return "headers is limited to " + std::to_string(limits::scatter_fields) + " fields";
  for (const auto& [name, text] : value.items()) {
    if (!text.is_string()) return "headers: the value of " + quote(name) + " must be a string";
    auto field = text.get<std::string>();
    const bool is_valid = http::all_of(name, http::token_byte) &&
                          !http::imitates_reserved_name(std::string_view(name)) &&
                          (field.empty() || http::all_of(field, http::value_byte));
    if (!is_valid) return "headers: " + quote(name) + " is not a valid HTTP header";
    if (is_set_by_ringside(name)) return "headers: " + name + " is set by ringside";
    scatter.headers.emplace_back(name, http::trim(field));
  }
  return "";
}

ErrorText read_body(const Json& value, Scatter& scatter) {
  if (!value.is_string()) return "body must be a string";
  scatter.body = value.get<std::string>();
  return "";
}

ErrorText read_timeout(const Json& value, Scatter& scatter) {
  const auto time = parse_duration(value.is_string() ? value.get<std::string>() : "");
  if (!time || *time <= Millis::zero()) return R"(timeout must be a duration, such as "5s")";
  scatter.timeout = std::min(*time, Millis(limits::timeout_max));
  return "";
}

ErrorText read_min_coverage(const Json& value, Scatter& scatter) {
  if (!value.is_number_unsigned()) return "min_coverage must be a number of apps, such as 18";
  scatter.min_coverage = value.get<std::size_t>();
  return "";
}

ErrorText read_keys(const Json& value, bool percent, Scatter& scatter) {
  if (!value.is_array() || value.size() > limits::scatter_keys)
    return "keys must be a list of at most " + std::to_string(limits::scatter_keys) +
           R"( keys, such as ["user:1"])";
  scatter.by_key = true;
  for (const Json& each : value) {
    const std::string place = "keys[" + std::to_string(scatter.targets.size()) + "]";
    if (!each.is_string()) return place + " must be a string";
    const auto text = each.get<std::string>();
    auto key = percent ? http::percent_decode(text) : text;
    if (!key) return place + " has a % that is not followed by two hex digits";
    if (key->empty() || key->size() > limits::key_bytes)
      return place + " must be 1 to " + std::to_string(limits::key_bytes) + " bytes";
    scatter.targets.push_back(std::move(*key));
  }
  return "";
}

// Adds each member whose app is up to scatter.targets, even if it is damped (kept out of the ring for
// flapping). `label`, if set, filters them.
ErrorText read_members(const Json* label, const View& view, Scatter& scatter) {
  const std::string wanted = label != nullptr && label->is_string() ? label->get<std::string>() : "";
  if (label != nullptr && wanted.find('=') == wanted.npos)
    return R"(label must be NAME=VALUE, such as "zone=eu")";
  for (const MemberView& member : view.members) {
    const bool chosen = label == nullptr || std::ranges::any_of(member.labels, [&](const auto& each) {
                          return each.first + "=" + each.second == wanted;
                        });
    if (member.app == MemberApp::up && chosen) scatter.targets.push_back(member.name);
  }
  return "";
}

ErrorText read_targets(const Json& body, const View& view, Scatter& scatter) {
  const auto keys = body.find("keys"), label = body.find("label"), encoding = body.find("key_encoding");
  if (keys != body.end() && label != body.end()) return "keys and label cannot be combined";
  if (encoding != body.end() && *encoding != "percent") return R"(key_encoding must be "percent")";
  if (keys != body.end()) return read_keys(*keys, encoding != body.end(), scatter);
  return read_members(label == body.end() ? nullptr : &*label, view, scatter);
}

ErrorText read_scatter_field(const std::string& name, const Json& value, Scatter& scatter) {
  if (name == "path") return read_path(value, scatter);
  if (name == "method") return read_method(value, scatter);
  if (name == "headers") return read_headers(value, scatter);
  if (name == "body") return read_body(value, scatter);
  if (name == "timeout") return read_timeout(value, scatter);
  if (name == "min_coverage") return read_min_coverage(value, scatter);
  if (name == "keys" || name == "key_encoding" || name == "label") return "";  // read_targets() reads them
  return quote(name) +
         " is unknown; the fields are path, method, headers, body, timeout, min_coverage, keys, "
         "key_encoding and label";
}

// --- the JSON lines of the response

Json target_json(const Asked& asked) {
  Json line = Json::object();
  if (!asked.member.empty()) line["member"] = asked.member;
  if (!asked.key.empty()) put_key(line, asked.key);
  return line;
}

// The number of trailing bytes that may be an incomplete UTF-8 character.
std::size_t bytes_of_cut_character(std::string_view text) {
  for (std::size_t back = 1; back <= std::min<std::size_t>(3, text.size()); ++back) {
    const auto byte = static_cast<unsigned char>(text[text.size() - back]);
    if (byte < 0x80) return 0;
    if (byte < 0xC0) continue;  // continuation byte
    const std::size_t length = byte >= 0xF0 ? 4 : byte >= 0xE0 ? 3 : 2;
    return length > back ? back : 0;
  }
  return 0;
}

}  // namespace

Result<Scatter, std::string> parse_scatter(std::string_view json, const View& view) {
  const Json body = parse_json(json);
  if (!body.is_object() || !body.contains("path"))
    return ErrorText(R"(the body must look like {"path": "/online"})");
  Scatter scatter;
  for (const auto& [name, value] : body.items())
    if (auto fault = read_scatter_field(name, value, scatter); !fault.empty()) return fault;
  std::size_t head_bytes = scatter.path.size();
  for (const auto& [name, value] : scatter.headers) head_bytes += name.size() + value.size();
  if (head_bytes > limits::scatter_head_bytes)
    return "path and headers are limited to " + std::to_string(limits::scatter_head_bytes) +
           " bytes together";
  if (auto fault = read_targets(body, view, scatter); !fault.empty()) return fault;
  return scatter;
}

Response scatter_page(const Call& call) {
  auto scatter = parse_scatter(call.request.body, call.context.view);
  if (!scatter) return problem(Code::bad_request, scatter.error());
  if (call.context.view.phase == Phase::joining)
    return problem(Code::not_joined, call.context.view.phase_reason);
  return {.scatter = std::make_shared<const Scatter>(std::move(*scatter))};
}

bool is_text(std::string_view content_type, std::string_view first_bytes) {
  if (content_type.empty()) {
    first_bytes.remove_suffix(bytes_of_cut_character(first_bytes));
    return is_utf8(first_bytes);
  }
  std::string type(http::trim(content_type.substr(0, content_type.find(';'))));
  std::ranges::transform(type, type.begin(), http::lower);
  constexpr std::array<std::string_view, 4> texts{
      "application/json", "application/xml", "application/x-ndjson", "application/x-www-form-urlencoded"};
  return type.starts_with("text/") || type.ends_with("+json") || type.ends_with("+xml") ||
         std::ranges::find(texts, type) != texts.end();
}

ScatterLineWriter::ScatterLineWriter(const Asked& asked, int status, std::string_view content_type, Form form,
                                     std::string& out)
    : form_(form) {
  Json line = target_json(asked);
  line["status"] = status;
  if (!content_type.empty()) line["type"] = content_type;
  const std::string head = dump(line);
  out.append(head, 0, head.size() - 1).append(form == Form::text ? R"(,"body":")" : R"(,"body_base64":")");
}

void ScatterLineWriter::add(std::string_view piece, std::string& out) {
  pending_ += piece;
  const std::size_t held_bytes = form_ == Form::text ? bytes_of_cut_character(pending_) : pending_.size() % 3;
  const std::size_t now = pending_.size() - held_bytes;
  write(std::string_view(pending_).substr(0, now), out);
  pending_.erase(0, now);
}

void ScatterLineWriter::end(bool cut, std::string& out) {
  write(pending_, out);
  if (form_ == Form::base64 && !pending_.empty()) out.append(3 - pending_.size(), '=');
  out += cut ? "\",\"cut\":true}\n" : "\"}\n";
}

void ScatterLineWriter::write(std::string_view bytes, std::string& out) const {
  if (form_ == Form::base64) {
    out += encode_base64(bytes);
    return;
  }
  const std::string quoted = dump(Json(bytes));
  out.append(quoted, 1, quoted.size() - 2);
}

std::string failure_line(const Asked& asked, std::string_view code, std::string_view problem) {
  Json line = target_json(asked);
  line["error"] = code;
  const Json document = parse_json(problem);
  if (document.contains("detail")) line["detail"] = document["detail"];
  return dump(line) + "\n";
}

std::string coverage(std::size_t answered, std::size_t asked) {
  return std::to_string(answered) + "/" + std::to_string(asked);
}

std::string coverage_line(std::size_t answered, std::size_t asked) {
  return dump({{"coverage", coverage(answered, asked)}, {"answered", answered}, {"asked", asked}}) + "\n";
}

}  // namespace ringside::api

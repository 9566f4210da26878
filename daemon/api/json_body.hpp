// Helpers that parse JSON request bodies and write JSON responses.
#pragma once

#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "daemon/api/key_activity.hpp"
#include "daemon/api/key_text.hpp"
#include "daemon/api/reads.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"

namespace ringside::api {

using Json = nlohmann::ordered_json;

// Escapes three characters that JSON allows in strings, but that clients such as httpx treat as line breaks
// (see findings/httpx-lines-end-in-strings.sh).
[[nodiscard]] inline std::string escape_line_ends(std::string json) {
  for (const auto& [character, escaped] : {std::pair<std::string_view, std::string_view>{"\u2028", "\\u2028"},
                                           {"\u2029", "\\u2029"},
                                           {"\u0085", "\\u0085"}})
    for (auto at = json.find(character); at != json.npos; at = json.find(character, at))
      json.replace(at, character.size(), escaped);
  return json;
}

// Serializes JSON to a single line. Invalid UTF-8 is replaced, because names, labels and keys may hold any
// bytes.
template <class AnyJson>
[[nodiscard]] std::string dump(const AnyJson& json) {
  return escape_line_ends(json.dump(-1, ' ', false, AnyJson::error_handler_t::replace));
}
[[nodiscard]] inline std::string dump(const Json& json) {  // for dump({...}), where AnyJson is not deduced
  return dump<Json>(json);
}

// Sets "key", and also "key_encoding" if the key has to be percent-encoded (see key_text.hpp).
inline void put_key(Json& json, std::string_view key) {
  KeyText shown = key_text(key);
  json["key"] = std::move(shown.text);
  if (shown.percent) json["key_encoding"] = "percent";
}

// Sets the field `name` to `bytes`. Bytes that are not UTF-8 are encoded in base64, and an extra field
// NAME_encoding says so.
inline void put_bytes(Json& json, const std::string& name, std::string_view bytes) {
  const bool is_text = is_utf8(bytes);
  json[name] = is_text ? std::string(bytes) : encode_padded_base64(bytes);
  if (!is_text) json[name + "_encoding"] = "base64";
}

// JSON fragments that several endpoints share; defined in state.cpp.
[[nodiscard]] Json member_json(const View&, const MemberView&);  // a row of GET /v1/members
[[nodiscard]] Json labels_json(const ringpop::Labels::List&);
[[nodiscard]] Json app_state_json(const AppView&);
[[nodiscard]] Json ranges_json(const std::vector<ring::Range>&);
// Defined in key_activity.cpp. The lists are sorted by mean request time, slowest key first.
[[nodiscard]] Json slow_keys_json(const View&, const KeyLoads&);
[[nodiscard]] Json slowest_keys_of(const std::vector<Json>& reports);  // merges the reports' `slow_keys`
[[nodiscard]] double longest_wait_ms(const KeyLoads&);

[[nodiscard]] inline Response json_response(const Json& json, int status = 200) {
  return {.status = status, .body = dump(json) + "\n"};
}

// The response to a read: JSON with Ringside-Index, so that a client can tell whether anything changed.
[[nodiscard]] inline Response json_response_with_index(const Context& context, const Json& json,
                                                       int status = 200) {
  Response response = json_response(json, status);
  response.headers.emplace_back("Ringside-Index", std::to_string(context.view.index));
  return response;
}

// The nesting limit for external JSON. The library parses any depth, but copies and prints values
// recursively, with at least one stack frame per level. Deeper input is therefore rejected before parsing.
inline constexpr std::size_t json_depth_max = 16;

// Parses a request body into `out`. On failure, returns an error message for the client.
[[nodiscard]] std::optional<std::string> read_json(std::string_view text, auto& out) {
  const std::string fault_at = "the body is not JSON: syntax error at byte ";
  std::size_t depth = 0;
  bool in_string = false;
  for (std::size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    if (c == '\0') return fault_at + std::to_string(i + 1);  // the library would ignore the rest
    if (in_string && c == '\\') ++i;
    if (c == '"') in_string = !in_string;
    if (in_string) continue;
    if ((c == ']' || c == '}') && depth > 0) --depth;
    if ((c == '[' || c == '{') && ++depth > json_depth_max)
      return "the body nests too deeply: the limit is " + std::to_string(json_depth_max) + " levels";
  }
  try {
    out = out.parse(text);
    return std::nullopt;
  } catch (const Json::parse_error& error) {
    return fault_at + std::to_string(error.byte);
  } catch (const Json::out_of_range&) {
    return "the body contains a number beyond the range of a double";
  }
}

// Like read_json(), but returns null on an error. The caller then rejects null when it checks the value's
// shape.
template <class AnyJson = Json>
[[nodiscard]] AnyJson parse_json(std::string_view text) {
  AnyJson json;
  return read_json(text, json) ? AnyJson() : std::move(json);
}

// Returns a field of an object, or null if the field is missing or `json` is not an object.
[[nodiscard]] inline const Json& field_of(const Json& json, const char* name) {
  static const Json none;
  const auto found = json.find(name);
  return found == json.end() ? none : *found;
}

// Returns the value of a string field; empty if the field is missing or has another type.
[[nodiscard]] inline std::string text_at(const Json& json, const char* name) {
  const Json& field = field_of(json, name);
  return field.is_string() ? field.get<std::string>() : "";
}

// If the body is an object whose only field is the string `name`, returns that string. Otherwise returns
// nullopt.
[[nodiscard]] inline std::optional<std::string> only_text(const Json& body, const char* name) {
  if (body.size() != 1 || !field_of(body, name).is_string()) return std::nullopt;
  return text_at(body, name);
}

// Returns a 413 response if the body is too large. `holds` tells the client what the body should contain.
[[nodiscard]] inline std::optional<Response> refuse_if_oversized(const Call& call, std::string_view holds) {
  if (call.request.body.size() <= limits::api_body_bytes) return std::nullopt;
  return problem(Code::body_too_large, "the body is too large; it should only contain " + std::string(holds));
}

}  // namespace ringside::api

// Reads JSON from request bodies and writes it to responses. Inside api/ only.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <utility>

#include "daemon/api/json_depth.hpp"
#include "daemon/api/key_text.hpp"
#include "daemon/api/reads.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/result.hpp"

namespace ringside::api {

// JSON allows these characters in strings, but some clients treat them as line ends (findings/).
[[nodiscard]] inline std::string escape_line_ends(std::string json) {
  for (const auto& [character, escaped] : {std::pair<std::string_view, std::string_view>{"\u2028", "\\u2028"},
                                           {"\u2029", "\\u2029"},
                                           {"\u0085", "\\u0085"}})
    for (auto at = json.find(character); at != json.npos; at = json.find(character, at))
      json.replace(at, character.size(), escaped);
  return json;
}

// Serializes to one line. Names, labels and keys may hold any bytes: invalid UTF-8 is replaced.
template <class Json>
[[nodiscard]] std::string dump(const Json& json) {
  return escape_line_ends(json.dump(-1, ' ', false, Json::error_handler_t::replace));
}
[[nodiscard]] inline std::string dump(const nlohmann::ordered_json& json) {  // accepts a braced list
  return dump<nlohmann::ordered_json>(json);
}

inline void put_key(nlohmann::ordered_json& json, std::string_view key) {
  KeyText shown = key_text(key);
  json["key"] = std::move(shown.text);
  if (shown.percent) json["key_encoding"] = "percent";
}

[[nodiscard]] nlohmann::ordered_json member_json(const View&, const MemberView&);  // a row of GET /v1/members

[[nodiscard]] inline Response json_response(const nlohmann::ordered_json& json, int status = 200) {
  Response response;
  response.status = status;
  response.body = dump(json) + "\n";
  return response;
}

// Parses a request body. Invalid or too deeply nested JSON yields a value that is neither object nor array
// (is_discarded, is_null); the handler then reports what it expects. The error is the response to an
// oversized body; `holds` describes the expected content.
[[nodiscard]] inline Result<nlohmann::ordered_json, Response> json_body(const Call& call,
                                                                        std::string_view holds) {
  using Json = nlohmann::ordered_json;
  using Read = Result<Json, Response>;
  const std::string_view text = call.request.body;
  if (text.size() > limits::api_body_bytes)
    return problem(Code::body_too_large, "the body holds " + std::string(holds));
  // The tag is needed: a JSON value can be made from anything, even from the error.
  return Read(Read::in_place_value, nests_too_deep(text) ? Json() : Json::parse(text, nullptr, false));
}

}  // namespace ringside::api

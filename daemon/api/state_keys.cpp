#include "daemon/api/state_keys.hpp"

#include "daemon/api/json_body.hpp"
#include "daemon/base/text.hpp"
#include "proto/http/message.hpp"

namespace ringside::api {
namespace {

std::string next_page_url(std::string_view key, std::string_view prefix, int limit) {
  return "/v1/state?prefix=" + http::percent_encode(prefix) + "&limit=" + std::to_string(limit) +
         "&after=" + http::percent_encode(key);
}

}  // namespace

std::string state_keys(const store::Page<store::ListedKey>& page, std::string_view prefix, int limit,
                       std::string_view flags) {
  Json keys = Json::array();
  for (const store::ListedKey& row : page.items) {
    Json& each = keys.emplace_back();
    put_key(each, row.key);
    each["version"] = keys::to_string(row.version);
    each["bytes"] = row.bytes;
    each["changed"] = rfc3339(row.changed);
    if (!row.type.empty()) each["type"] = row.type;
    if (row.expires != WallTime{}) each["expires"] = rfc3339(row.expires);
    if (row.alarm != WallTime{}) each["alarm"] = rfc3339(row.alarm);
    if (row.value) put_bytes(each, "value", row.value->bytes());
  }
  Json body{{"keys", std::move(keys)}};
  if (page.last) body["next"] = next_page_url(page.last->key, prefix, limit).append(flags);
  return dump(body) + "\n";
}

std::string keys_with_stored_responses(const store::Page<std::string>& page, std::string_view prefix,
                                       int limit) {
  Json keys = Json::array();
  for (const std::string& key : page.items) put_key(keys.emplace_back(), key);
  Json body{{"answered", std::move(keys)}};
  if (page.last) body["next"] = next_page_url(*page.last, prefix, limit) + "&answered=true";
  return dump(body) + "\n";
}

std::string state_alarms(const std::vector<keys::Alarm>& listed, int limit) {
  Json alarms = Json::array();
  for (const auto& [key, due, label] : listed) {
    Json& each = alarms.emplace_back();
    put_key(each, key);
    each["due"] = rfc3339(due);
  }
  Json body{{"alarms", std::move(alarms)}};
  if (static_cast<int>(listed.size()) == limit)
    body["next"] = "/v1/alarms?limit=" + std::to_string(limit) +
                   "&after=" + http::percent_encode(rfc3339(listed.back().due) + listed.back().key);
  return dump(body) + "\n";
}

std::optional<keys::Alarm> parse_after(std::string_view text) {
  const auto time = parse_rfc3339(text.substr(0, TimeText().size()));
  if (!time) return std::nullopt;
  return keys::Alarm{std::string(text.substr(std::min(text.size(), TimeText().size()))), *time};
}

}  // namespace ringside::api

#include "daemon/dapr/json_parts.hpp"

#include <algorithm>
#include <cassert>
#include <nlohmann/json.hpp>

#include "proto/http/message.hpp"

namespace ringside::dapr {
namespace {

constexpr std::string_view spaces = " \t\r\n";

// Returns the text after the opening bracket of an object or array, without leading whitespace. nullopt:
// `json`, which is valid or empty, does not begin with `bracket`.
std::optional<std::string_view> inside_of(std::string_view json, char bracket) {
  const std::size_t at = json.find_first_not_of(spaces);
  if (at == json.npos || json[at] != bracket) return std::nullopt;
  if (json.find('\0') != json.npos) return std::nullopt;  // the JSON validator stops checking at a NUL
  return json.substr(json.find_first_not_of(spaces, at + 1));
}

// Takes a name or a value, and the separator behind it, off the front of a text from inside_of(). That text
// is valid JSON and includes the closing bracket, so the scans below need no bounds checks.
std::string_view take_value(std::string_view& rest) {
  std::size_t at = 0, depth = 0;
  do {
    const char c = rest[at++];
    if (c == '"') {
      while (rest[at++] != '"')
        if (rest[at - 1] == '\\') ++at;
    } else if (c == '{' || c == '[') {
      ++depth;
    } else if (c == '}' || c == ']') {
      --depth;
    } else if (depth == 0) {
      at = rest.find_first_of(",]} \t\r\n", at);
    }
  } while (depth > 0);
  const auto value = rest.substr(0, at);
  rest.remove_prefix(rest.find_first_not_of(",: \t\r\n", at));
  return value;
}

}  // namespace

std::optional<Members> members_of(std::string_view json) {
  return nlohmann::ordered_json::accept(json) ? members_of_part(json) : std::nullopt;
}

std::optional<Members> members_of_part(std::string_view json) {
  assert(json.empty() || nlohmann::ordered_json::accept(json));
  auto rest = inside_of(json, '{');
  if (!rest) return std::nullopt;
  Members members;
  while (!rest->starts_with('}')) {
    auto name = string_of(take_value(*rest));
    members.emplace_back(std::move(*name), take_value(*rest));
  }
  return members;
}

std::optional<std::vector<std::string_view>> elements_of(std::string_view json) {
  auto rest = nlohmann::ordered_json::accept(json) ? inside_of(json, '[') : std::nullopt;
  if (!rest) return std::nullopt;
  std::vector<std::string_view> elements;
  while (!rest->starts_with(']')) elements.push_back(take_value(*rest));
  return elements;
}

std::string_view member(const Members& members, std::string_view name) {
  const auto found = std::find_if(members.rbegin(), members.rend(), [name](const auto& each) {
    return http::equals_ignore_case(each.first, name);
  });
  return found == members.rend() ? std::string_view() : found->second;
}

std::optional<std::string> string_of(std::string_view json) {
  if (!json.starts_with('"')) return std::nullopt;
  if (json.size() >= 2 && json.find('\\') == json.npos) return std::string(json.substr(1, json.size() - 2));
  auto text = nlohmann::ordered_json::parse(json, nullptr, false);
  if (!text.is_string()) return std::nullopt;
  return std::move(text.get_ref<std::string&>());
}

std::string to_json(std::string_view text) {
  return nlohmann::ordered_json(text).dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace);
}

}  // namespace ringside::dapr

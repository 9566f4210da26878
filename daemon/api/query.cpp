#include "daemon/api/query.hpp"

#include "daemon/base/joined.hpp"
#include "daemon/base/text.hpp"
#include "proto/http/message.hpp"

namespace ringside::api {

Result<Query, std::string> Query::parse(std::string_view raw) {
  Query query;
  while (!raw.empty()) {
    const std::string_view part = raw.substr(0, raw.find('&'));
    raw.remove_prefix(part.size() < raw.size() ? part.size() + 1 : raw.size());
    if (part.empty()) continue;
    const auto equals = part.find('=');
    auto name = http::percent_decode(part.substr(0, equals));
    auto value = http::percent_decode(equals == std::string_view::npos ? "" : part.substr(equals + 1));
    if (!name || !value)
      return "the query has a % that is not followed by two hex digits: '" + std::string(part) + "'";
    query.parts_.emplace_back(std::move(*name), std::move(*value));
  }
  return query;
}

std::optional<std::string_view> Query::get(std::string_view name) const {
  for (const auto& [key, value] : parts_)
    if (key == name) return value;
  return std::nullopt;
}

std::vector<std::string_view> Query::all(std::string_view name) const {
  std::vector<std::string_view> values;
  for (const auto& [key, value] : parts_)
    if (key == name) values.emplace_back(value);
  return values;
}

bool Query::flag(std::string_view name) const {
  const auto value = get(name);
  return value && (value->empty() || *value == "1" || *value == "true" || *value == "True");
}

// Unknown parameters are rejected because a misspelt filter would select all messages, which a command might
// then cancel.
std::optional<Problem> refuse_other_parameters(const Query& query, const std::vector<std::string_view>& known,
                                               const std::vector<std::string_view>& may_be_empty) {
  for (const auto& [name, value] : query.parts()) {
    if (std::ranges::count(known, name) == 0)
      return Problem{Code::bad_request,
                     "the parameter " + quote(name) + " is not one of " + joined(known, ", ")};
    if (query.all(name).size() > 1 || (value.empty() && std::ranges::count(may_be_empty, name) == 0))
      return Problem{Code::bad_request, "the parameter " + name + " must appear once, with a value"};
  }
  return std::nullopt;
}

}  // namespace ringside::api

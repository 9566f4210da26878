#include "daemon/worker/state/state_fields.hpp"

#include <algorithm>
#include <charconv>
#include <memory>

#include "daemon/base/hex.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/base/utf8.hpp"
#include "daemon/json/text.hpp"
#include "daemon/worker/request/fields.hpp"
#include "daemon/worker/request/grpc.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::worker {

std::optional<std::string_view> in_header(std::string_view value, bool is_grpc_call, std::string& memory) {
  if (value.empty() || value.size() > limits::state_header_bytes || http::trim(value).size() != value.size())
    return std::nullopt;
  const auto is_plain = [is_grpc_call](char c) {
    return (c >= ' ' && c <= '~') || (c == '\t' && !is_grpc_call);
  };
  if (std::ranges::all_of(value, is_plain)) return value;
  if (!json::is_valid(value)) return std::nullopt;
  memory = json::in_ascii(value);
  if (memory.size() > limits::state_header_bytes || !std::ranges::all_of(memory, is_plain))
    return std::nullopt;
  return memory;
}

void StateFields::read(const std::vector<http::Field>& fields) {
  for (const auto& field : fields) {
    if (!is_state_field(field.known) || field.known == http::Name::ringside_effects) continue;
    auto& known = field.known == http::Name::ringside_state   ? value
                  : field.known == http::Name::ringside_alarm ? alarm
                                                              : ttl;
    if (known && *known != field.value) conflict = field.name;
    known = field.value;
  }
}

Result<keys::Change, RefusedField> change_of(const StateFields& fields, Millis default_ttl, WallTime now) {
  if (!fields.conflict.empty())
    return RefusedField{fields.conflict, "appears twice with different values", "Send the header only once."};
  keys::Change change{.is_conditional = true};
  if (const auto text = fields.value) {
    if (text->size() > limits::state_header_bytes)
      return RefusedField{"Ringside-State",
                          "has " + std::to_string(text->size()) + " bytes, but the limit is " +
                              std::to_string(limits::state_header_bytes) + " bytes",
                          "Store larger values with PUT /v1/state/{key}."};
    // Node and WSGI servers write headers in Latin-1. Such a value could not be escaped for the next
    // request's header.
    if (text->find_first_of("[{\"") == 0 && !is_utf8(*text))
      return RefusedField{
          "Ringside-State", "is JSON, but not in ASCII or UTF-8",
          "Write non-ASCII characters as \\uXXXX escapes, because many app servers send headers in Latin-1."};
    change.value = text->empty() ? nullptr : keys::Value::make(*text);
    change.lifetime = default_ttl;
  }
  if (fields.ttl) {
    const auto lifetime = parse_ttl(*fields.ttl);
    if (!lifetime) return RefusedField{"Ringside-State-TTL", "is invalid: " + lifetime.error()};
    change.lifetime = *lifetime;
  }
  if (fields.alarm) {
    const auto time = parse_alarm(*fields.alarm, now);
    if (!time) return RefusedField{"Ringside-Alarm", "is invalid: " + time.error()};
    change.alarm = *time;
  }
  return change;
}

bool is_failure(const http::ResponseHead& head, const http::Trailers* trailers) {
  if (head.status >= 500 || http::find(head.fields, "grpc-status").value_or("0") != "0") return true;
  return trailers != nullptr && is_grpc(head.fields) && grpc_status_of(head, *trailers) != "0";
}

bool awaits_first_message(const http::ResponseHead& head, std::string_view body, bool is_stored) {
  return body.empty() && is_grpc(head.fields) &&
         (is_stored || std::ranges::any_of(head.fields, is_state_field, &http::Field::known));
}

std::string write_waits(const keys::WaitPaths& paths) {
  std::string text;
  for (const auto& path : paths) {
    if (text.size() > limits::deadlock_paths_bytes) break;
    if (!text.empty()) text += ", ";
    for (const auto& step : path) {
      if (&step != &path.front()) text += ' ';
      append_hex(text, step.transaction_id, 16);
      text.append("=").append(http::percent_encode(step.key));
    }
  }
  return text;
}

keys::WaitPaths parse_waits(std::string_view text) {
  keys::WaitPaths paths;
  while (!text.empty()) {
    keys::WaitPath path;
    for (const auto& step : split(http::next_element(text), ' ')) {
      std::uint64_t transaction_id = 0;
      const auto end = std::from_chars(step.data(), step.data() + step.size(), transaction_id, 16).ptr;
      auto key =
          http::percent_decode(std::string_view(step).substr(std::min(step.find('=') + 1, step.size())));
      if (end == step.data() + step.size() || *end != '=' || !key) break;
      path.push_back({transaction_id, std::move(*key)});
    }
    if (!path.empty()) paths.push_back(std::move(path));
  }
  return paths;
}

}  // namespace ringside::worker

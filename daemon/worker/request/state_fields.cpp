#include "daemon/worker/request/state_fields.hpp"

#include <algorithm>
#include <memory>

#include "daemon/base/limits.hpp"
#include "daemon/worker/request/fields.hpp"
#include "daemon/worker/request/grpc.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::worker {

bool fits_header(std::string_view value, const http::RequestHead& request) noexcept {
  if (is_grpc(request.fields) && !std::ranges::all_of(value, [](char c) { return c >= ' ' && c <= '~'; }))
    return false;
  return !value.empty() && value.size() <= limits::state_header_bytes &&
         http::all_of(value, http::value_byte) && http::trim(value).size() == value.size();
}

void StateFields::read(const std::vector<http::Field>& fields) {
  for (const auto& field : fields) {
    if (!is_state_field(field.known)) continue;
    auto& known = field.known == http::Name::ringside_state   ? value
                  : field.known == http::Name::ringside_alarm ? alarm
                                                              : ttl;
    if (known && *known != field.value) conflict = field.name;
    known = field.value;
  }
}

Result<state::Change, RefusedField> change_of(const StateFields& fields, const state::Seen& seen,
                                              Millis default_ttl, WallTime now) {
  if (!fields.conflict.empty())
    return RefusedField{fields.conflict, "is there twice, with different values",
                        "Let the app send it once."};
  state::Change change{.over = seen.version};
  if (const auto text = fields.value) {
    if (text->size() > limits::state_header_bytes)
      return RefusedField{"Ringside-State",
                          "has " + std::to_string(text->size()) + " bytes, and " +
                              std::to_string(limits::state_header_bytes) + " are taken",
                          "Let the app store larger values by PUT /v1/state/{key}."};
    change.value =
        text->empty() ? nullptr : std::make_shared<const state::Value>(state::Value{std::string(*text)});
    change.lifetime = default_ttl;
  }
  if (fields.ttl) {
    const auto lifetime = parse_ttl(*fields.ttl);
    if (!lifetime) return RefusedField{"Ringside-State-TTL", "is wrong: " + lifetime.error()};
    change.lifetime = *lifetime;
  }
  if (fields.alarm) {
    const auto time = parse_alarm(*fields.alarm, now);
    if (!time) return RefusedField{"Ringside-Alarm", "is wrong: " + time.error()};
    change.alarm = *time;
  }
  return change;
}

}  // namespace ringside::worker

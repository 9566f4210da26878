// Translates the fields of an app's response into a change of the key's state: Ringside-State,
// Ringside-State-TTL and Ringside-Alarm (proto/spec/forwarding.md, "Header fields"). Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/result.hpp"
#include "daemon/keys/access.hpp"
#include "daemon/keys/deadlock.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

// Returns the value as Ringside-State has it: 1 to limits::state_header_bytes bytes of ASCII, because servers decode
// other bytes in different ways. JSON gets escapes, in `memory`. nullopt: Ringside-State-Length announces the value.
[[nodiscard]] std::optional<std::string_view> in_header(std::string_view value, bool is_grpc_call,
                                                        std::string& memory);

[[nodiscard]] constexpr bool is_state_field(http::Name name) noexcept {
  return name == http::Name::ringside_state || name == http::Name::ringside_state_ttl ||
         name == http::Name::ringside_alarm || name == http::Name::ringside_effects;
}

// The values of the state fields of one response, as views into the fields that were passed to read().
struct StateFields {
  std::optional<std::string_view> value{}, ttl{}, alarm{};
  std::string_view conflict{};  // the name of a field that came twice with different values; empty: none

  void read(const std::vector<http::Field>&);  // call for the head, and for a gRPC response's trailers
  [[nodiscard]] bool any() const { return value || ttl || alarm; }
};

// The reason why a response is refused. Nothing of such a response is stored.
struct RefusedField {
  std::string_view name;
  std::string cause;  // completes the error message "<name> of the app's response ..."
  std::string_view remedy{};
};

// Returns the change that the fields ask for. A `default_ttl` of 0 never expires.
[[nodiscard]] Result<keys::Change, RefusedField> change_of(const StateFields&, Millis default_ttl,
                                                           WallTime now);

// Whether the response is an error. Its state fields are then ignored, because frameworks still send those
// that a handler set before it crashed. `trailers` is null while the response is incomplete.
[[nodiscard]] bool is_failure(const http::ResponseHead&, const http::Trailers* trailers);

// Whether the commit must wait for the first message of a gRPC response. A unary call may send its head early
// and fail afterwards. That matters only if the commit would store something: state fields of the head, or
// (if `is_stored`) the response for an Idempotency-Key.
[[nodiscard]] bool awaits_first_message(const http::ResponseHead&, std::string_view body, bool is_stored);

// Write and parse Ringside-Waits, which serves deadlock detection. Each path is a chain of waiting requests:
// `<ticket>=<key> <ticket>=<key>`. Commas separate the paths. The parser skips malformed parts.
[[nodiscard]] std::string write_waits(const keys::WaitPaths&);
[[nodiscard]] keys::WaitPaths parse_waits(std::string_view);

}  // namespace ringside::worker

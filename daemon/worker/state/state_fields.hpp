// Translates the headers Ringside-State, Ringside-State-TTL and Ringside-Alarm of an app's response into a
// change of the key's state (proto/spec/forwarding.md, "Header fields"). Pure: no clock, I/O or threads.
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

// Returns the value in the form used for Ringside-State: 1 to limits::state_header_bytes bytes of ASCII,
// because servers disagree on how to decode other bytes. Non-ASCII JSON is escaped into `memory`. Returns
// nullopt if the value cannot be sent in a header, in which case the app gets Ringside-State-Length instead.
[[nodiscard]] std::optional<std::string_view> in_header(std::string_view value, bool is_grpc_call,
                                                        std::string& memory);

[[nodiscard]] constexpr bool is_state_field(http::Name name) noexcept {
  return name == http::Name::ringside_state || name == http::Name::ringside_state_ttl ||
         name == http::Name::ringside_alarm || name == http::Name::ringside_effects;
}

// The values of one response's state headers, as views into the fields that were passed to read().
struct StateFields {
  std::optional<std::string_view> value{}, ttl{}, alarm{};
  std::string_view conflict{};  // name of a header that appeared twice with different values; empty: none

  void read(const std::vector<http::Field>&);  // call for the headers, and for gRPC trailers
  // Whether any state header was present.
  [[nodiscard]] bool any() const { return value || ttl || alarm; }
};

// The reason why a response is refused. Nothing of such a response is stored.
struct RefusedField {
  std::string_view name;
  std::string cause;  // completes the error message "<name> in the app's response ..."
  std::string_view remedy{};
};

// Returns the change that the headers ask for. A `default_ttl` of 0 means no expiry.
[[nodiscard]] Result<keys::Change, RefusedField> change_of(const StateFields&, Millis default_ttl,
                                                           WallTime now);

// Whether the response is an error. Its state headers are then ignored, because frameworks still send the
// headers that a handler set before it crashed. `trailers` is null while the response is incomplete.
[[nodiscard]] bool is_failure(const http::ResponseHead&, const http::Trailers* trailers);

// Whether the commit must wait for the first message of a gRPC response. A unary call may send its headers
// early and fail afterwards. That matters only if the commit would store something: state from the headers,
// or (if `is_stored`) the response for an Idempotency-Key.
[[nodiscard]] bool awaits_first_message(const http::ResponseHead&, std::string_view body, bool is_stored);

// Write and parse Ringside-Waits, which is used for deadlock detection. Each path is a chain of waiting
// requests, written as `<transaction id>=<key> <transaction id>=<key>`. Commas separate the paths. The parser
// skips malformed parts.
[[nodiscard]] std::string write_waits(const keys::WaitPaths&);
[[nodiscard]] keys::WaitPaths parse_waits(std::string_view);

}  // namespace ringside::worker

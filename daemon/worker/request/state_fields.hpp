// Translates the fields of an app's response into a change of the key's state: Ringside-State,
// Ringside-State-TTL and Ringside-Alarm (proto/spec/forwarding.md, "Header fields"). Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/result.hpp"
#include "daemon/state/table.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

// Whether the value is sent to the app in Ringside-State. It must have 1 to limits::state_header_bytes bytes
// that are valid in a field (RFC 9110 5.5), and for a gRPC request only printable ASCII. Any other value is
// announced by Ringside-State-Length.
[[nodiscard]] bool fits_header(std::string_view value, const http::RequestHead&) noexcept;

[[nodiscard]] constexpr bool is_state_field(http::Name name) noexcept {
  return name == http::Name::ringside_state || name == http::Name::ringside_state_ttl ||
         name == http::Name::ringside_alarm;
}

// Views into the fields that were read.
struct StateFields {
  std::optional<std::string_view> value{}, ttl{}, alarm{};
  std::string_view conflict{};  // the name of a field that came twice with different values; empty: none

  void read(const std::vector<http::Field>&);  // of the head, and of the trailers of a gRPC response
  [[nodiscard]] bool any() const { return value || ttl || alarm; }
};

// The reason why a response is refused. Nothing of such a response is stored.
struct RefusedField {
  std::string_view name;
  std::string cause;  // continues "NAME of the app's response ..."
  std::string_view remedy{};
};

// The change that the fields request. `seen`: the state at the request's start. `default_ttl` 0: no expiry.
[[nodiscard]] Result<state::Change, RefusedField> change_of(const StateFields&, const state::Seen& seen,
                                                            Millis default_ttl, WallTime now);

}  // namespace ringside::worker

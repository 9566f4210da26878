// What the fields of an app's response do to the state of its key: Ringside-State, Ringside-State-TTL and
// Ringside-Alarm (proto/spec/forwarding.md, "Header fields"). Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/result.hpp"
#include "daemon/state/table.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

// Whether the value is given to the app in Ringside-State: 1 to limits::state_header_bytes that a field can hold
// (RFC 9110 5.5), and for a request of gRPC only printable ASCII. Any other is announced by Ringside-State-Length.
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

// Why a response is not accepted. Nothing of it is stored.
struct RefusedField {
  std::string_view name;
  std::string cause;  // continues "NAME of the app's response ..."
  std::string_view remedy{};
};

// The change that the fields ask for; `seen` is what the request began with. `default_ttl`: 0 is for ever.
[[nodiscard]] Result<state::Change, RefusedField> change_of(const StateFields&, const state::Seen& seen,
                                                            Millis default_ttl, WallTime now);

}  // namespace ringside::worker

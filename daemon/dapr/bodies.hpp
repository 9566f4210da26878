// The bodies of requests that change an actor: JSON of the HTTP API, or the message of the gRPC API with the same content.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/result.hpp"
#include "daemon/dapr/actor_name.hpp"
#include "daemon/dapr/document.hpp"
#include "daemon/dapr/errors.hpp"

namespace ringside::dapr {

enum class Encoding : std::uint8_t { json, message };
// The media type by which members tell each other that a body is a message.
inline constexpr std::string_view message_type = "application/protobuf";

// Errors: 400 for a body that is no list of operations, 500 for an operation that cannot be done. No read of an actor's state
// returns an ETag, so an operation that names one never matches and is such an error.
[[nodiscard]] Result<std::vector<Operation>, Error> read_operations(std::string_view body, Encoding);

// Of a timer or reminder.
struct Registration {
  Times times{};
  std::string data{};  // JSON; bytes of a message are a string in base64. Empty: none
  std::string callback{};
  bool overwrites = true;  // one of the same name
  FailurePolicy policy{};
  friend bool operator==(const Registration&, const Registration&) = default;
};
enum class Registered : std::uint8_t { timer, reminder };
// The error (400) names the field that is malformed, unknown, or without effect on this kind. The times are not parsed yet.
[[nodiscard]] Result<Registration, Error> read_registration(std::string_view body, Encoding, Registered);

// The message JobFailurePolicy, which Dapr's scheduler also stores. The error (400) names a field that is unknown or out of
// range. Throws protozero::exception if the bytes are no message.
[[nodiscard]] Result<FailurePolicy, Error> read_failure_policy(std::string_view bytes);

// What the app gets when a timer or reminder is due.
[[nodiscard]] std::string timer_call(const Registration&);
[[nodiscard]] std::string reminder_call(const Reminder&);
// The answer to GET of a reminder.
[[nodiscard]] std::string reminder_page(const ActorName&, const Reminder&);

}  // namespace ringside::dapr

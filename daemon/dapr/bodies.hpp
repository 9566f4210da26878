// Parses the bodies of requests that change an actor's state, timers or reminders, either as JSON (Dapr's
// HTTP API) or as the equivalent gRPC message. Also builds the JSON bodies that describe timers and
// reminders.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/result.hpp"
#include "daemon/dapr/actor_name.hpp"
#include "daemon/dapr/document.hpp"
#include "daemon/dapr/errors.hpp"

namespace ringside::dapr {

// The format of a request's body: JSON, or a Protobuf message.
enum class Encoding : std::uint8_t { json, message };
// The Content-Type with which members forward the Protobuf message of a gRPC call.
inline constexpr std::string_view message_type = "application/protobuf";

// Returns the error (status 400) for a malformed request.
[[nodiscard]] Error malformed_request(std::string why);

// Parses the operations of a state transaction. The error has status 400 if the body is not a list of
// operations, and 500 if an operation is invalid. Reads of an actor's state return no ETag, so an operation
// with an ETag never matches, and also fails with 500.
[[nodiscard]] Result<std::vector<Operation>, Error> read_operations(std::string_view body, Encoding);

// The registration of a timer or reminder.
struct Registration {
  Times times{};
  std::string data{};  // the payload as JSON (a base64 string if it came by gRPC); empty: none
  std::string callback{};
  bool overwrites = true;  // may replace an existing reminder of the same name
  FailurePolicy policy{};
  friend bool operator==(const Registration&, const Registration&) = default;
};
// What a Registration is for.
enum class Registered : std::uint8_t { timer, reminder };
// Parses a timer or reminder registration. The error (status 400) names a malformed, unknown or inapplicable
// field. `times` is not validated here; make_schedule() does that later.
[[nodiscard]] Result<Registration, Error> read_registration(std::string_view body, Encoding, Registered);

// Parses a JobFailurePolicy, which Dapr's scheduler also stores. The error (400) names a field that is
// unknown or out of range. Throws protozero::exception if the bytes are not a valid message.
[[nodiscard]] Result<FailurePolicy, Error> read_failure_policy(std::string_view bytes);

// The request bodies that the app gets when a timer or reminder is due.
[[nodiscard]] std::string timer_call(const Registration&);
[[nodiscard]] std::string reminder_call(const Reminder&);
// The response body for GET of a reminder.
[[nodiscard]] std::string reminder_json(const ActorName&, const Reminder&);

}  // namespace ringside::dapr

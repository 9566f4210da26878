// Errors in the format of daprd (Dapr's sidecar): an HTTP status, and a JSON body with a code and a message,
// which SDKs show to the caller.
#pragma once

#include <string>
#include <string_view>

namespace ringside::dapr {

struct Error {
  int status = 500;
  std::string_view code;  // Dapr's error code; must be a string literal
  std::string message{};
};

[[nodiscard]] std::string to_json(const Error&);

// Values of Error::code.
inline constexpr std::string_view malformed = "ERR_MALFORMED_REQUEST";
inline constexpr std::string_view call_failed = "ERR_ACTOR_INVOKE_METHOD";
inline constexpr std::string_view not_active = "ERR_ACTOR_INSTANCE_MISSING";
inline constexpr std::string_view save_failed = "ERR_ACTOR_STATE_TRANSACTION_SAVE";
inline constexpr std::string_view too_deep = "ERR_ACTOR_STACK_DEPTH";
inline constexpr std::string_view not_hosted = "ERR_ACTOR_REMINDER_NON_HOSTED";
inline constexpr std::string_view reminder_exists = "ERR_ACTOR_REMINDER_ALREADY_EXISTS";
inline constexpr std::string_view not_implemented = "ERR_NOT_IMPLEMENTED";
inline constexpr std::string_view invocation_failed = "ERR_DIRECT_INVOKE";

}  // namespace ringside::dapr

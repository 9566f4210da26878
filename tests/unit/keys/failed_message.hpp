// Messages after a failure, without the jitter of keys::after_attempt().
#pragma once

#include "daemon/keys/outbox.hpp"

namespace ringside::test {

inline keys::Message failing_until(keys::Message message, WallTime due) {
  ++message.failures;
  message.failing_since = std::exchange(message.due, due);
  message.cause = "no";
  return message;
}

inline keys::MessageChange death_of(const keys::Message& message) {
  return {message.id, failing_until(message, {})};
}

}  // namespace ringside::test

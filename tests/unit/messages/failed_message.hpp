// Messages after a failure, without the jitter of messages::after_attempt().
#pragma once

#include "daemon/messages/model/outbox.hpp"

namespace ringside::test {

inline messages::Message failing_until(messages::Message message, WallTime due) {
  ++message.failures;
  message.failing_since = std::exchange(message.due, due);
  message.cause = "no";
  return message;
}

inline messages::MessageChange death_of(const messages::Message& message) {
  return {message.id, failing_until(message, {})};
}

}  // namespace ringside::test

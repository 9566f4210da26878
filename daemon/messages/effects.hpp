// The effects `send` and `cancel`, which do the same as POST /v1/send and DELETE /v1/messages.
#pragma once

#include "daemon/messages/model/message.hpp"
#include "daemon/worker/exchange/feature.hpp"

namespace ringside::messages {

// An effect is an action that the app requests in its response.
[[nodiscard]] std::span<const worker::EffectType> effects();
[[nodiscard]] const api::EffectSyntax& send_syntax();

// Validates a `send` effect and returns its message, without the id and the body. The message continues the trace
// of `trace_parent`, and its delay counts from `sent_at`, or from now.
[[nodiscard]] Result<Message, api::Problem> message_from_effect(const worker::Context&, const api::Effect&,
                                                                const http::RequestHead& trace_parent,
                                                                std::optional<WallTime> sent_at = {});

}  // namespace ringside::messages

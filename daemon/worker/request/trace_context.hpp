// The traceparent of W3C Trace Context (level 1, section 3.2): which trace a request belongs to. Pure.
#pragma once

#include <string>
#include <string_view>

#include "daemon/base/rng.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

// The format is version-trace-parent-flags in lower-case hex, and neither id may be all zeros. A version
// above 00 may append more fields.
[[nodiscard]] bool is_traceparent(std::string_view) noexcept;

// Starts a new trace if the request has no valid traceparent. The new value is stored in `text` and replaces
// the request's traceparent; tracestate is removed. The trace is not marked as sampled (flags 00).
void ensure_traceparent(http::RequestHead&, Rng&, std::string& text);

}  // namespace ringside::worker

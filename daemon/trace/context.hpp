// The field `traceparent` of W3C Trace Context (level 1, section 3.2): the trace of a request, and the span that has
// sent it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/base/rng.hpp"

namespace ringside::trace {

struct SpanContext {
  std::uint64_t trace_high = 0, trace_low = 0;  // the trace's id; not both 0
  std::uint64_t span = 0;                       // not 0
  bool sampled = false;                         // the sender records its spans

  [[nodiscard]] static SpanContext new_trace(Rng& rng) {
    return {rng.next(), rng.next() | 1, rng.next() | 1};
  }
  [[nodiscard]] SpanContext new_span(Rng& rng) const {
    return {trace_high, trace_low, rng.next() | 1, sampled};
  }
  friend bool operator==(const SpanContext&, const SpanContext&) = default;
};

// The format is version-trace-span-flags in lower-case hex, and neither id may be all zeros. A version above 00 may
// append more fields. nullopt: the text is invalid.
[[nodiscard]] std::optional<SpanContext> parse_traceparent(std::string_view) noexcept;
// Replaces the content of `text`. The length is always the same, so a view of an earlier result stays valid.
void print_traceparent(const SpanContext&, std::string& text);

}  // namespace ringside::trace

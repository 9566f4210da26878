#include "daemon/trace/context.hpp"

#include "daemon/base/hex.hpp"

namespace ringside::trace {
namespace {

constexpr std::size_t trace_at = 3, span_at = 36, flags_at = 53, traceparent_bytes = 55;

std::optional<std::uint64_t> parse_lower_hex(std::string_view digits) {
  std::uint64_t number = 0;
  for (const char c : digits) {
    if ((c < '0' || c > '9') && (c < 'a' || c > 'f')) return std::nullopt;
    number = number * 16 + static_cast<std::uint64_t>(c <= '9' ? c - '0' : c - 'a' + 10);
  }
  return number;
}

}  // namespace

std::optional<SpanContext> parse_traceparent(std::string_view text) noexcept {
  if (text.size() < traceparent_bytes || text[trace_at - 1] != '-' || text[span_at - 1] != '-' ||
      text[flags_at - 1] != '-')
    return std::nullopt;
  const auto version = parse_lower_hex(text.substr(0, 2)), flags = parse_lower_hex(text.substr(flags_at, 2));
  if (!version || *version == 0xff || !flags) return std::nullopt;
  if (text.size() > traceparent_bytes && (*version == 0 || text[traceparent_bytes] != '-'))
    return std::nullopt;
  const auto high = parse_lower_hex(text.substr(trace_at, 16)),
             low = parse_lower_hex(text.substr(trace_at + 16, 16));
  const auto span = parse_lower_hex(text.substr(span_at, 16));
  if (!high || !low || (*high | *low) == 0 || span.value_or(0) == 0) return std::nullopt;
  return SpanContext{*high, *low, *span, (*flags & 1) != 0};
}

void print_traceparent(const SpanContext& context, std::string& text) {
  text = "00-";
  append_hex(text, context.trace_high, 16);
  append_hex(text, context.trace_low, 16);
  text += '-';
  append_hex(text, context.span, 16);
  text += context.sampled ? "-01" : "-00";
}

}  // namespace ringside::trace

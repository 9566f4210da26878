// Encodes spans in OTLP's protobuf format (opentelemetry-proto 1.x: trace/v1/trace.proto and
// collector/trace/v1/trace_service.proto).
#pragma once

#include <map>
#include <optional>
#include <span>
#include <string>
#include <variant>

#include "daemon/base/time.hpp"
#include "daemon/trace/context.hpp"

namespace ringside::trace {

struct Attribute {
  std::string_view name;
  // The attribute is omitted if this is an empty string or 0. A string that is not UTF-8 is percent-encoded,
  // because it could make a receiver reject the whole batch.
  std::variant<std::string_view, std::int64_t> value;
};

struct Span {
  enum class Kind : std::uint8_t { internal = 1, server = 2, client = 3, consumer = 5 };

  SpanContext context;
  std::uint64_t parent = 0;  // 0: this is the trace's root span
  std::string_view name;
  Kind kind;
  std::chrono::sys_time<Duration> start, end;
  std::span<const Attribute> attributes{};  // strings are truncated to limits::span_text_bytes
  std::optional<SpanContext> link{};        // the span in another trace that caused this one
  bool has_failed = false;
};

// Appends the span as an item of ScopeSpans.spans.
void append_span(const Span&, std::string& spans);

// Builds an ExportTraceServiceRequest. `spans` is the output of append_span().
[[nodiscard]] std::string export_request(const std::map<std::string, std::string>& resource,
                                         std::string_view spans);

// The spans that a receiver rejected. parse_rejections() reads them from the ExportTracePartialSuccess at the
// start of a successful response, and reports none if the response contains anything else.
struct Rejections {
  std::uint64_t spans = 0;
  std::string message{};
};
[[nodiscard]] Rejections parse_rejections(std::string_view response);

}  // namespace ringside::trace

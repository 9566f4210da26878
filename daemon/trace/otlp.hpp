// Spans in the protobuf encoding of OTLP (opentelemetry-proto 1.x: trace/v1/trace.proto and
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
  // An empty text and the number 0 are left out. A text that is not UTF-8 is percent-encoded, because a receiver may
  // refuse the whole batch for it.
  std::variant<std::string_view, std::int64_t> value;
};

struct Span {
  enum class Kind : std::uint8_t { internal = 1, server = 2, client = 3, consumer = 5 };

  SpanContext context;
  std::uint64_t parent = 0;  // 0: the span begins its trace
  std::string_view name;
  Kind kind;
  std::chrono::sys_time<Duration> start, end;
  std::span<const Attribute> attributes{};  // texts are truncated at limits::span_text_bytes
  std::optional<SpanContext> link{};        // a span of another trace that has caused this one
  bool has_failed = false;
};

// Appends the span as an item of ScopeSpans.spans.
void append_span(const Span&, std::string& spans);

// An ExportTraceServiceRequest with the items that append_span() has written.
[[nodiscard]] std::string export_request(const std::map<std::string, std::string>& resource,
                                         std::string_view spans);

// Reads ExportTracePartialSuccess from the start of a successful response. Other bytes give no rejections.
struct Rejections {
  std::uint64_t spans = 0;
  std::string message{};
};
[[nodiscard]] Rejections rejections_in(std::string_view response);

}  // namespace ringside::trace

#include "daemon/trace/otlp.hpp"

#include <array>
#include <protozero/pbf_reader.hpp>
#include <protozero/pbf_writer.hpp>

#include "daemon/base/limits.hpp"
#include "daemon/base/utf8.hpp"
#include "proto/http/message.hpp"

namespace ringside::trace {
namespace {

using protozero::pbf_tag_type;
using protozero::pbf_writer;

// The protobuf field numbers of each message type.
// clang-format off
struct RequestField { enum : pbf_tag_type { resource_spans = 1 }; };
struct ResourceSpansField { enum : pbf_tag_type { resource = 1, scope_spans = 2 }; };
struct ResourceField { enum : pbf_tag_type { attributes = 1 }; };
struct ScopeSpansField { enum : pbf_tag_type { scope = 1, spans = 2 }; };
struct ScopeField { enum : pbf_tag_type { name = 1 }; };
struct IdField { enum : pbf_tag_type { trace_id = 1, span_id = 2 }; };  // in Span and Span.Link
struct SpanField { enum : pbf_tag_type { parent = 4, name = 5, kind = 6, start = 7, end = 8, attributes = 9, links = 13, status = 15 }; };
struct StatusField { enum : pbf_tag_type { code = 3 }; };
struct KeyValueField { enum : pbf_tag_type { key = 1, value = 2 }; };
struct AnyValueField { enum : pbf_tag_type { text = 1, number = 3 }; };
struct ResponseField { enum : pbf_tag_type { partial_success = 1 }; };
struct PartialSuccessField { enum : pbf_tag_type { rejected_spans = 1, message = 2 }; };
// clang-format on
constexpr int status_error = 2;

// Writes an id in big-endian order, so that its bytes match its hex form.
void add_id(pbf_writer& message, pbf_tag_type field, std::initializer_list<std::uint64_t> words) {
  std::array<char, 16> bytes{};
  std::size_t size = 0;
  for (const std::uint64_t word : words)
    for (int shift = 56; shift >= 0; shift -= 8) bytes[size++] = static_cast<char>(word >> shift);
  message.add_bytes(field, bytes.data(), size);
}

void add_ids(pbf_writer& message, const SpanContext& context) {
  add_id(message, IdField::trace_id, {context.trace_high, context.trace_low});
  add_id(message, IdField::span_id, {context.span});
}

void add_attribute(pbf_writer& message, pbf_tag_type field, const Attribute& attribute) {
  const auto* const text = std::get_if<std::string_view>(&attribute.value);
  if (text != nullptr ? text->empty() : std::get<std::int64_t>(attribute.value) == 0) return;
  pbf_writer pair(message, field);
  pair.add_string(KeyValueField::key, attribute.name.data(), attribute.name.size());
  pbf_writer value(pair, KeyValueField::value);
  if (text == nullptr)
    value.add_int64(AnyValueField::number, std::get<std::int64_t>(attribute.value));
  else if (is_utf8(*text))
    value.add_string(AnyValueField::text, text->data(), text->size());
  else
    value.add_string(AnyValueField::text, http::percent_encode(*text));
}

// Truncates a long string value, without splitting a UTF-8 character.
Attribute with_truncated_text(Attribute attribute) {
  auto* const text = std::get_if<std::string_view>(&attribute.value);
  if (text == nullptr || text->size() <= limits::span_text_bytes) return attribute;
  std::size_t size = limits::span_text_bytes;
  while (size > limits::span_text_bytes - 3 && ((*text)[size] & 0xC0) == 0x80) --size;
  *text = text->substr(0, size);
  return attribute;
}

std::uint64_t nanoseconds_of(std::chrono::sys_time<Duration> time) {
  return static_cast<std::uint64_t>(std::chrono::nanoseconds(time.time_since_epoch()).count());
}

}  // namespace

void append_span(const Span& span, std::string& spans) {
  pbf_writer scope(spans);
  pbf_writer message(scope, ScopeSpansField::spans);
  add_ids(message, span.context);
  if (span.parent != 0) add_id(message, SpanField::parent, {span.parent});
  message.add_string(SpanField::name, span.name.data(), span.name.size());
  message.add_enum(SpanField::kind, static_cast<int>(span.kind));
  message.add_fixed64(SpanField::start, nanoseconds_of(span.start));
  message.add_fixed64(SpanField::end, nanoseconds_of(span.end));
  for (const Attribute& attribute : span.attributes)
    add_attribute(message, SpanField::attributes, with_truncated_text(attribute));
  if (span.link) {
    pbf_writer link(message, SpanField::links);
    add_ids(link, *span.link);
  }
  if (span.has_failed) pbf_writer(message, SpanField::status).add_enum(StatusField::code, status_error);
}

std::string export_request(const std::map<std::string, std::string>& resource, std::string_view spans) {
  std::string attributes, scope_spans, request;
  pbf_writer resource_writer(attributes), scope_writer(scope_spans), request_writer(request);
  for (const auto& [name, value] : resource)
    add_attribute(resource_writer, ResourceField::attributes, {name, std::string_view(value)});
  pbf_writer(scope_writer, ScopeSpansField::scope).add_string(ScopeField::name, "ringside");
  scope_spans += spans;
  {
    pbf_writer resource_spans(request_writer,
                              RequestField::resource_spans);  // its destructor writes the length
    resource_spans.add_message(ResourceSpansField::resource, attributes);
    resource_spans.add_message(ResourceSpansField::scope_spans, scope_spans);
  }
  return request;
}

Rejections parse_rejections(std::string_view response) {
  using protozero::pbf_wire_type;
  using protozero::tag_and_type;
  Rejections found;
  try {
    protozero::pbf_reader whole(response.data(), response.size());
    if (!whole.next(ResponseField::partial_success, pbf_wire_type::length_delimited)) return found;
    for (auto part = whole.get_message(); part.next();) {
      if (part.tag_and_type() == tag_and_type(PartialSuccessField::rejected_spans, pbf_wire_type::varint))
        found.spans = part.get_uint64();
      else if (part.tag_and_type() ==
               tag_and_type(PartialSuccessField::message, pbf_wire_type::length_delimited))
        found.message = part.get_string();
      else
        part.skip();
    }
  } catch (const protozero::exception&) {
    return {};  // the HTTP status already said that the spans were accepted
  }
  return found;
}

}  // namespace ringside::trace

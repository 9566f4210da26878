#include "proto/http1/framing_fields.hpp"

#include "proto/http/syntax.hpp"

namespace ringside::http1 {

std::optional<std::uint64_t> parse_length(std::string_view text) noexcept {
  if (!http::all_of(text, http::digit_byte)) return std::nullopt;
  while (text.size() > 1 && text.front() == '0') text.remove_prefix(1);
  if (text.size() > 19) return std::nullopt;  // any number of up to 19 digits fits into 64 bits
  std::uint64_t number = 0;
  for (const char c : text) number = number * 10 + static_cast<std::uint64_t>(c - '0');
  return number;
}

// A repeated Content-Length or a list is refused, even with equal numbers. RFC 9112 6.3 permits the refusal.
void FramingFields::content_length(std::string_view value) noexcept {
  const auto number = parse_length(value);
  if (sized_ || !number) malformed_ = true;
  sized_ = true;
  length_ = number.value_or(0);
}

void FramingFields::transfer_encoding(std::string_view value) noexcept {
  coded_ = true;
  if (value.ends_with(',')) malformed_ = true;  // the loop below would miss an empty last element
  do {
    const auto coding = http::next_element(value);
    if (coding.empty() || chunked_) malformed_ = true;  // chunked must be last and appear once
    if (http::equals_ignore_case(coding, "chunked")) {
      chunked_ = true;
    } else {
      other_ = true;
      if (http::equals_ignore_case(coding, "identity")) malformed_ = true;  // removed by RFC 7230
    }
  } while (!value.empty());
}

FramingFields::Verdict FramingFields::verdict() const noexcept {
  if (malformed_ || (sized_ && coded_)) return Verdict::malformed;
  if (sized_) return Verdict::length;
  if (!coded_) return Verdict::absent;
  return chunked_ && !other_ ? Verdict::chunked : Verdict::unknown_coding;
}

}  // namespace ringside::http1

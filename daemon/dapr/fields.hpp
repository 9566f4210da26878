// Helpers for reading the fields of a Protobuf message. They throw on an unexpected wire type, as on any
// other malformed input, whereas Protozero itself would only assert.
#pragma once

#include <cstdint>
#include <protozero/exception.hpp>
#include <protozero/pbf_reader.hpp>
#include <string>
#include <string_view>
#include <type_traits>

#include "daemon/base/time.hpp"

namespace ringside::dapr {

inline void expect_wire_type(const protozero::pbf_reader& message, protozero::pbf_wire_type type) {
  if (message.wire_type() != type) throw protozero::unknown_pbf_wire_type_exception();
}

// Reads the current field as bytes, without copying them.
[[nodiscard]] inline std::string_view view_of(protozero::pbf_reader& message) {
  expect_wire_type(message, protozero::pbf_wire_type::length_delimited);
  const auto view = message.get_view();
  return {view.data(), view.size()};
}
[[nodiscard]] inline std::string text_of(protozero::pbf_reader& message) {
  return std::string(view_of(message));
}
[[nodiscard]] inline protozero::pbf_reader reader_of(std::string_view bytes) noexcept {
  return {bytes.data(), bytes.size()};
}
// Reads the current field as a nested message.
[[nodiscard]] inline protozero::pbf_reader nested_message_of(protozero::pbf_reader& message) {
  return reader_of(view_of(message));
}
[[nodiscard]] inline std::int64_t number_of(protozero::pbf_reader& message) {
  expect_wire_type(message, protozero::pbf_wire_type::varint);
  return message.get_int64();
}

// Reads the current field into `to`. `T` is a string type, or a type that can be built from an integer. A
// WallTime is read as milliseconds since 1970.
template <class T>
void read_value(protozero::pbf_reader& message, T& to) {
  if constexpr (std::is_assignable_v<T&, std::string_view>)
    to = view_of(message);
  else if constexpr (std::is_same_v<T, WallTime>)
    to = WallTime(Millis(number_of(message)));
  else
    to = static_cast<T>(number_of(message));
}

// Reads field 1 of a message into the first of `values`, field 2 into the second, and so on. Other fields are
// skipped. If a field is absent, its variable is left unchanged.
template <class... Values>
void read_fields(protozero::pbf_reader message, Values&... values) {
  while (message.next()) {
    const auto tag = message.tag();
    if (tag > sizeof...(values)) message.skip();
    protozero::pbf_tag_type number = 0;
    ((++number == tag ? read_value(message, values) : void()), ...);
  }
}

}  // namespace ringside::dapr

// Reads the fields of a Protobuf message. An unexpected wire type throws, as for any malformed message;
// Protozero itself only asserts the type.
#pragma once

#include <cstdint>
#include <protozero/exception.hpp>
#include <protozero/pbf_reader.hpp>
#include <string>
#include <string_view>
#include <utility>

namespace ringside::dapr {

inline void expect(const protozero::pbf_reader& message, protozero::pbf_wire_type type) {
  if (message.wire_type() != type) throw protozero::unknown_pbf_wire_type_exception();
}

[[nodiscard]] inline std::string_view view_of(protozero::pbf_reader& message) {
  expect(message, protozero::pbf_wire_type::length_delimited);
  const auto view = message.get_view();
  return {view.data(), view.size()};
}
[[nodiscard]] inline std::string text_of(protozero::pbf_reader& message) {
  return std::string(view_of(message));
}
[[nodiscard]] inline protozero::pbf_reader part_of(protozero::pbf_reader& message) {
  const auto view = view_of(message);
  return {view.data(), view.size()};
}
// One entry of a map of strings: its name and its value.
[[nodiscard]] inline std::pair<std::string, std::string> entry_of(protozero::pbf_reader& message) {
  std::pair<std::string, std::string> pair;
  protozero::pbf_reader entry = part_of(message);
  while (entry.next()) {
    if (entry.tag() == 1)
      pair.first = text_of(entry);
    else if (entry.tag() == 2)
      pair.second = text_of(entry);
    else
      entry.skip();
  }
  return pair;
}
[[nodiscard]] inline std::int64_t number_of(protozero::pbf_reader& message) {
  expect(message, protozero::pbf_wire_type::varint);
  return message.get_int64();
}

}  // namespace ringside::dapr

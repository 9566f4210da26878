#include "daemon/keys/row.hpp"

#include <algorithm>
#include <charconv>
#include <new>
#include <utility>

#include "daemon/base/assert.hpp"
#include "daemon/base/hex.hpp"

namespace ringside::keys {

std::string to_string(Version version) {
  if (version.number == 0) return "0";
  std::string text = std::to_string(version.count()) + "-";
  append_hex(text, static_cast<std::uint64_t>(version.number), Version::random_bits / 4);
  return text;
}

ValuePtr Value::make(std::string_view bytes, std::string_view type) {
  RINGSIDE_ASSERT(std::in_range<std::uint32_t>(bytes.size()) && std::in_range<std::uint32_t>(type.size()));
  char* const memory = static_cast<char*>(::operator new(sizeof(Value) + bytes.size() + type.size()));
  // In GCC 12, std::ranges::copy would copy byte by byte, which takes seconds for an outbox under a
  // sanitizer.
  bytes.copy(memory + sizeof(Value), bytes.size());
  type.copy(memory + sizeof(Value) + bytes.size(), type.size());
  return new (memory)
      Value(static_cast<std::uint32_t>(bytes.size()), static_cast<std::uint32_t>(type.size()));
}

void intrusive_ptr_release(const Value* value) {
  if (--value->ref_count_ == 0) ::operator delete(const_cast<Value*>(value));
}

std::string to_string(RepeatId id) {
  std::string text(32, '0');
  write_hex(text.data(), id.high, 16);
  write_hex(text.data() + 16, id.low, 16);
  return text;
}

std::optional<RepeatId> parse_repeat_id(std::string_view text) {
  constexpr std::size_t half = 16;
  RepeatId id;
  const char* const begin = text.data();
  if (text.size() != 2 * half || std::from_chars(begin, begin + half, id.high, 16).ptr != begin + half ||
      std::from_chars(begin + half, begin + 2 * half, id.low, 16).ptr != begin + 2 * half)
    return std::nullopt;
  return id;
}

StoredResponsePtr erased(const StoredResponse& answer) {
  return std::make_shared<const StoredResponse>(
      StoredResponse{answer.id, std::string(erased_response), answer.expires});
}

}  // namespace ringside::keys

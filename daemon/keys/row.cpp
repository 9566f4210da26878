#include "daemon/keys/row.hpp"

#include <charconv>

#include "daemon/base/hex.hpp"

namespace ringside::keys {

std::string to_string(Version version) {
  if (version.number == 0) return "0";
  std::string text = std::to_string(version.count()) + "-";
  append_hex(text, static_cast<std::uint64_t>(version.number), Version::random_bits / 4);
  return text;
}

std::string to_string(RepeatId id) {
  return hex(id.high, 16) + hex(id.low, 16);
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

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

std::optional<Version> parse_version(std::string_view text) {
  if (text == "0") return Version{};
  constexpr std::size_t digits = Version::random_bits / 4;
  const auto dash = text.find('-');
  if (dash == text.npos || text.size() != dash + 1 + digits) return std::nullopt;
  std::int64_t count = 0, random = 0;
  const char* const end = text.data() + text.size();
  const auto first = std::from_chars(text.data(), text.data() + dash, count);
  const auto second = std::from_chars(text.data() + dash + 1, end, random, 16);
  constexpr std::int64_t most = std::int64_t{1} << (63 - Version::random_bits);
  if (first.ec != std::errc() || first.ptr != text.data() + dash || count <= 0 || count >= most)
    return std::nullopt;
  if (second.ec != std::errc() || second.ptr != end || random < 0) return std::nullopt;
  return Version{(count << Version::random_bits) | random};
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

// A HeldQuestion is written as `RING OWNER`. A HeldAnswer is `RING `, then each held key as `LENGTH:KEY`.
// If there are keys in use, `;` and those keys follow in the same format. Numbers are decimal.
#include "daemon/keys/handover.hpp"

#include <charconv>

#include "daemon/base/limits.hpp"

namespace ringside::keys {
namespace {

// Parses the number before the separator `sign`, and removes both from the text.
std::optional<std::uint32_t> take_number(std::string_view& text, char sign) {
  std::uint32_t number = 0;
  const char* const end = text.data() + text.size();
  const auto [stop, error] = std::from_chars(text.data(), end, number);
  if (error != std::errc() || stop == end || *stop != sign) return std::nullopt;
  text.remove_prefix(static_cast<std::size_t>(stop - text.data()) + 1);
  return number;
}

}  // namespace

std::string to_text(const HeldQuestion& question) {
  return std::to_string(question.ring) + " " + question.owner;
}

std::string to_text(const HeldAnswer& answer) {
  std::string text = std::to_string(answer.ring) + " ";
  const auto add = [&text](const std::string& key) {
    text.append(std::to_string(key.size())).append(":").append(key);
  };
  for (const auto& key : answer.keys) add(key);
  if (!answer.in_use.empty()) text += ';';
  for (const auto& key : answer.in_use) add(key);
  return text;
}

bool is_full_page(const std::vector<std::string>& keys) {
  std::size_t bytes = 0;
  for (const std::string& key : keys) bytes += page_bytes(key);
  return bytes >= limits::held_page_bytes;
}

std::optional<HeldQuestion> read_held_question(std::string_view text) {
  const auto ring = take_number(text, ' ');
  if (!ring || text.empty()) return std::nullopt;
  return HeldQuestion{*ring, std::string(text)};
}

std::optional<HeldAnswer> read_held_answer(std::string_view text) {
  const auto ring = take_number(text, ' ');
  if (!ring) return std::nullopt;
  HeldAnswer answer{*ring, {}, {}};
  auto* keys = &answer.keys;
  while (!text.empty()) {
    if (keys == &answer.keys && text.front() == ';') {
      keys = &answer.in_use;
      text.remove_prefix(1);
    }
    const auto size = take_number(text, ':');
    if (!size || *size > text.size()) return std::nullopt;
    keys->emplace_back(text.substr(0, *size));
    text.remove_prefix(*size);
  }
  return answer;
}

}  // namespace ringside::keys

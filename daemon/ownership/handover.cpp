// The wire formats, in which all numbers are decimal:
// - A HeldQuestion is `RING SINCE OWNER`.
// - A HeldAnswer is `RING ` followed by its three lists, separated by `;`. Empty lists at the end are
//   omitted. Each item is `LENGTH:TEXT`.
// - A ReleaseAnswer is encoded like a HeldAnswer, with `has_more` (0 or 1) in place of RING. The first list
//   has the keys that need no fence, and the second list has those that do.
//
// These messages are exchanged when keys move to a new owner. A key needs a *fence* if the new owner must
// increment its row's version, so that a late write by the former owner fails.
#include "daemon/ownership/handover.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <utility>

#include "daemon/base/limits.hpp"

namespace ringside::ownership {
namespace {

// Parses the number before the separator `separator`, and removes both from the text.
std::optional<std::uint32_t> take_number(std::string_view& text, char separator) {
  std::uint32_t number = 0;
  const char* const end = text.data() + text.size();
  const auto [stop, error] = std::from_chars(text.data(), end, number);
  if (error != std::errc() || stop == end || *stop != separator) return std::nullopt;
  text.remove_prefix(static_cast<std::size_t>(stop - text.data()) + 1);
  return number;
}

}  // namespace

std::string to_text(const HeldQuestion& question) {
  return std::to_string(question.ring) + " " + std::to_string(question.since) + " " + question.owner;
}

std::string to_text(const HeldAnswer& answer) {
  std::string text = std::to_string(answer.ring) + " ", separators;
  for (const auto* list : {&answer.keys, &answer.in_use, &answer.others}) {
    if (!list->empty()) text += std::exchange(separators, {});
    for (const std::string& item : *list) text.append(std::to_string(item.size())).append(":").append(item);
    separators += ';';
  }
  return text;
}

std::string to_text(const ReleaseAnswer& answer) {
  HeldAnswer lists{answer.has_more, {}};
  for (const Release& each : answer.releases)
    (each.needs_fence ? lists.in_use : lists.keys).push_back(each.key);
  return to_text(lists);
}

std::string next_page(const HeldAnswer& answer) {
  std::size_t bytes = 0;
  std::string last;
  for (const auto* list : {&answer.keys, &answer.in_use}) {
    for (const std::string& key : *list) bytes += page_bytes(key);
    if (!list->empty()) last = std::max(last, list->back());
  }
  return bytes >= limits::held_page_bytes ? last : "";
}

std::optional<HeldQuestion> read_held_question(std::string_view text) {
  const auto ring = take_number(text, ' '), since = take_number(text, ' ');
  if (!ring || !since || text.empty()) return std::nullopt;
  return HeldQuestion{*ring, *since, std::string(text)};
}

std::optional<HeldAnswer> read_held_answer(std::string_view text) {
  const auto ring = take_number(text, ' ');
  if (!ring) return std::nullopt;
  HeldAnswer answer{*ring, {}};
  const std::array lists{&answer.keys, &answer.in_use, &answer.others};
  for (std::size_t list = 0; !text.empty();) {
    for (; list + 1 < lists.size() && text.starts_with(';'); ++list) text.remove_prefix(1);
    const auto size = take_number(text, ':');
    if (!size || *size > text.size()) return std::nullopt;
    lists[list]->emplace_back(text.substr(0, *size));
    text.remove_prefix(*size);
  }
  return answer;
}

std::optional<ReleaseAnswer> read_release_answer(std::string_view text) {
  auto lists = read_held_answer(text);
  if (!lists) return std::nullopt;
  ReleaseAnswer answer{.has_more = lists->ring != 0};
  for (std::string& key : lists->keys) answer.releases.push_back({std::move(key), false});
  for (std::string& key : lists->in_use) answer.releases.push_back({std::move(key), true});
  return answer;
}

}  // namespace ringside::ownership

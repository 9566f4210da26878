// The syntax of the names of message queues, and of the patterns that limit or pause them.
#pragma once

#include <algorithm>
#include <string_view>

namespace ringside {

namespace limits {
inline constexpr std::size_t queue_name_bytes = 128;
}

// The names of ringside's own queues, such as that of alarms, begin with this. An app can't use, limit or pause them.
inline constexpr std::string_view own_queue_prefix = "ringside:";

// Queues whose names are equal up to this character, such as export:acme and export:globex, take turns as one group.
inline constexpr char queue_group_separator = ':';

// The events in one of ringside's own queues take turns by the client that has caused them. For that, this character and a
// name for the client are appended to the queue's name while they wait.
inline constexpr char event_flow_separator = '/';

[[nodiscard]] inline bool is_queue_name(std::string_view text) {
  return !text.empty() && text.size() <= limits::queue_name_bytes &&
         std::ranges::all_of(text, [](char c) { return c > ' ' && c < 0x7f && c != '*'; });
}

// Whether the text is a queue's name, or a prefix of one followed by *.
[[nodiscard]] inline bool is_queue_pattern(std::string_view text) {
  return text == "*" || is_queue_name(text.substr(0, text.size() - text.ends_with('*')));
}

// A * at the end of the pattern matches any suffix. Nothing matches ringside's own queues.
[[nodiscard]] inline bool matches_queue(std::string_view pattern, std::string_view queue) {
  return (pattern.ends_with('*') ? queue.starts_with(pattern.substr(0, pattern.size() - 1))
                                 : queue == pattern) &&
         !queue.starts_with(own_queue_prefix);
}

}  // namespace ringside

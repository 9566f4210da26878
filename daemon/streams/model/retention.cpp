#include "daemon/streams/model/retention.hpp"

#include <algorithm>

#include "daemon/base/assert.hpp"
#include "daemon/base/text.hpp"

namespace ringside::streams {
namespace {

constexpr int segments_per_limit = 8;
// Each append deletes at most twice its own size plus this many bytes from the store. Deleting a large
// segment all at once would delay other keys.
constexpr std::int64_t removal_step_bytes = 256 << 10;

bool extends_last_segment(const Retention& retention, WallTime now) {
  const auto& [limits, start, removed, segments] = retention;
  const std::int64_t size = segments.back().end - (segments.size() > 1 ? segments.end()[-2].end : start);
  if (limits.bytes > 0 && size * segments_per_limit >= limits.bytes) return false;
  const Millis period = limits.age / segments_per_limit + Millis(1);
  return limits.age == Millis::zero() ||
         now.time_since_epoch() / period == segments.back().last.time_since_epoch() / period;
}

}  // namespace

void Retention::append(std::int64_t bytes, WallTime now) {
  RINGSIDE_ASSERT(bool(limits));
  const Segment last = segments.empty() ? Segment{start, now} : segments.back();
  now = std::max(now, last.last);  // the clock of a former owner may have been ahead
  if (!segments.empty() && extends_last_segment(*this, now)) segments.pop_back();
  segments.push_back({last.end + bytes, now});
  start = start_at(now);
  std::erase_if(segments, [this](const Segment& each) { return each.end <= start; });
  removed = std::min(start, removed + 2 * bytes + removal_step_bytes);
}

std::int64_t Retention::start_at(WallTime now) const {
  std::int64_t first = start;
  for (const Segment& each : segments)
    if ((limits.bytes > 0 && segments.back().end - each.end >= limits.bytes) ||
        (limits.age > Millis::zero() && now - each.last >= limits.age))
      first = each.end;
  return first;
}

std::string to_string(const Retention& retention) {
  if (!retention.limits) return {};
  std::string text;
  const auto append_pair = [&text](std::int64_t a, std::int64_t b) {
    text.append(std::to_string(a)).append(" ").append(std::to_string(b)).append(" ");
  };
  append_pair(retention.limits.bytes, retention.limits.age.count());
  append_pair(retention.start, retention.removed);
  for (const auto& each : retention.segments) append_pair(each.end, each.last.time_since_epoch().count());
  return text;
}

Retention parse_retention(std::string_view text) {
  if (text.empty()) return {};
  const auto take_number = [&text] { return integer_or(take_until(text, ' '), 0); };
  Retention retention{{take_number(), Millis(take_number())}, take_number(), take_number()};
  while (!text.empty()) retention.segments.push_back({take_number(), WallTime(Millis(take_number()))});
  return retention;
}

}  // namespace ringside::streams

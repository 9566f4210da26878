#include "daemon/messages/model/queue_meter.hpp"

#include <algorithm>

#include "daemon/base/text.hpp"
#include "daemon/messages/limits.hpp"

namespace ringside::messages {
namespace {

constexpr Millis meter_window = std::chrono::minutes(1);

}  // namespace

void QueueMeter::advance(Instant now) {
  const std::int64_t windows = (now - window_start_) / meter_window;
  if (windows <= 0) return;
  window_start_ += windows * meter_window;
  for (auto& [queue, counts] : queues_) {
    counts.previous = windows == 1 ? counts.current : 0;
    counts.current = 0;
  }
  std::erase_if(queues_, [&](const auto& each) {
    return each.second.previous == 0 && each.second.throttled_until <= now;
  });
}

QueueMeter::Counts* QueueMeter::find_or_add(std::string_view queue, Instant now) {
  advance(now);
  if (queues_.empty()) window_start_ = now;
  if (const auto found = queues_.find(queue); found != queues_.end()) return &found->second;
  return queues_.size() < limits::metered_queues ? &queues_[std::string(queue)] : nullptr;
}

void QueueMeter::count_start(std::string_view queue, Instant now) {
  if (Counts* const counts = find_or_add(queue, now)) ++counts->current;
}

void QueueMeter::throttle(std::string_view queue, Instant until, Instant now) {
  if (Counts* const counts = find_or_add(queue, now))
    counts->throttled_until = std::max(counts->throttled_until, until);
}

QueueActivities QueueMeter::read(Instant now) {
  advance(now);
  const auto overlap = std::chrono::ceil<Millis>(window_start_ + meter_window - now);
  QueueActivities all;
  for (const auto& [queue, counts] : queues_) {
    const QueueActivity activity{
        counts.current + (counts.previous * overlap + meter_window / 2) / meter_window,
        std::chrono::ceil<Millis>(std::max(counts.throttled_until, now) - now)};
    if (activity.started > 0 || activity.throttled > Millis::zero())
      all.emplace_hint(all.end(), queue, activity);
  }
  return all;
}

std::string to_string(const QueueActivities& all) {
  std::string text;
  for (const auto& [queue, activity] : all)
    text += queue + " " + std::to_string(activity.started) + " " +
            std::to_string(activity.throttled.count()) + "\n";
  return text;
}

QueueActivities parse_queue_activities(std::string_view text) {
  QueueActivities all;
  while (!text.empty()) {
    std::string_view line = take_until(text, '\n');
    QueueActivity& activity = all[std::string(take_until(line, ' '))];
    activity.started += integer_or(take_until(line, ' '), 0);
    activity.throttled = std::max(activity.throttled, Millis(integer_or(take_until(line, ' '), 0)));
  }
  return all;
}

}  // namespace ringside::messages

// Measures what one member's deliveries do in each queue, for GET /v1/queues. Pure, and not thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "daemon/base/time.hpp"

namespace ringside::messages {

struct QueueActivity {
  std::int64_t started = 0;  // attempts in the last minute
  Millis throttled{};        // what remains of a Retry-After that has paused the queue
};
using QueueActivities = std::map<std::string, QueueActivity, std::less<>>;

// The count is a sliding window approximated from two fixed ones. A queue is forgotten after two idle minutes, and
// queues beyond limits::metered_queues aren't measured.
class QueueMeter {
 public:
  void count_start(std::string_view queue, Instant now);
  void throttle(std::string_view queue, Instant until, Instant now);
  [[nodiscard]] QueueActivities read(Instant now);

 private:
  struct Counts {
    std::int64_t previous = 0, current = 0;
    Instant throttled_until = Instant::min();
  };

  void advance(Instant now);
  [[nodiscard]] Counts* find_or_add(std::string_view queue, Instant now);  // null: too many queues

  std::map<std::string, Counts, std::less<>> queues_;
  Instant window_start_{};
};

// The format in which members exchange their measurements. Parsing several members' texts joined together adds them up.
[[nodiscard]] std::string to_string(const QueueActivities&);
[[nodiscard]] QueueActivities parse_queue_activities(std::string_view);

}  // namespace ringside::messages

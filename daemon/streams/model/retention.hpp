// Tracks how much of a stream is retained, and therefore where the stream begins (decisions/0115). Pure.
//
// Appends are grouped into *segments* that each cover an eighth of the size or age limit, and only whole
// segments are dropped. This way a stream always begins at the boundary between two appends, without needing
// a record for each append.
#pragma once

#include <string>
#include <vector>

#include "daemon/base/time.hpp"

namespace ringside::streams {

struct RetentionLimits {
  std::int64_t bytes = 0;  // data is dropped once this many bytes follow it; 0: no limit
  Millis age{};            // data is dropped once it is this old; 0: no limit

  explicit operator bool() const { return *this != RetentionLimits(); }
  friend bool operator==(const RetentionLimits&, const RetentionLimits&) = default;
};

struct Retention {
  struct Segment {
    std::int64_t end;
    WallTime last;  // the time of the segment's last append
  };

  RetentionLimits limits{};
  std::int64_t start = 0;  // the position at which the first segment begins
  // Chunks that end at or before this position have been deleted from the store. It catches up with `start`
  // in steps.
  std::int64_t removed = 0;
  std::vector<Segment> segments{};

  void append(std::int64_t bytes, WallTime now);            // requires `limits`
  [[nodiscard]] std::int64_t start_at(WallTime now) const;  // the first byte that can be read
};

// Returns space-separated numbers, or an empty string if there are no limits.
[[nodiscard]] std::string to_string(const Retention&);
[[nodiscard]] Retention parse_retention(std::string_view);

}  // namespace ringside::streams

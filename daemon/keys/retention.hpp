// How much of a stream is kept, and where the stream therefore begins (decisions/0115). Pure.
//
// Appends are grouped into *segments* of an eighth of each limit, and only whole segments are dropped. So a stream
// begins between two appends, and needs no record of each of them.
#pragma once

#include <string>
#include <vector>

#include "daemon/base/time.hpp"

namespace ringside::keys {

struct RetentionLimits {
  std::int64_t bytes = 0;  // data is dropped once so much follows it; 0: no limit
  Millis age{};            // or once it is so old; 0: no limit

  explicit operator bool() const { return *this != RetentionLimits(); }
  friend bool operator==(const RetentionLimits&, const RetentionLimits&) = default;
};

struct Retention {
  struct Segment {
    std::int64_t end;
    WallTime last;  // of its last append
  };

  RetentionLimits limits{};
  std::int64_t start = 0;    // of the first segment
  std::int64_t removed = 0;  // the store has no chunk that ends here or before; it follows `start` in steps
  std::vector<Segment> segments{};

  void append(std::int64_t bytes, WallTime now);            // requires `limits`
  [[nodiscard]] std::int64_t start_at(WallTime now) const;  // the first byte that can be read
};

[[nodiscard]] std::string to_string(
    const Retention&);  // numbers with spaces between them; empty: it has no limits
[[nodiscard]] Retention parse_retention(std::string_view);

}  // namespace ringside::keys

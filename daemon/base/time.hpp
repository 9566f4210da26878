// Time types. The cores (code without I/O) receive the time as an argument, which makes their runs
// reproducible. Timeouts use the steady clock. Incarnation numbers use the wall clock, in milliseconds since
// 1970 as in Ringpop.
#pragma once

#include <chrono>

namespace ringside {

using Clock = std::chrono::steady_clock;  // the cores use its types, but never call now()
using Instant = Clock::time_point;
using Duration = Clock::duration;
using Millis = std::chrono::milliseconds;
using WallTime = std::chrono::sys_time<std::chrono::milliseconds>;

// The same moment on both clocks.
struct Now {
  Instant steady;
  WallTime wall;
};

inline constexpr Instant never = Instant::max();

}  // namespace ringside

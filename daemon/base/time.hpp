// Time as a value. The cores (code without I/O) get it as an argument, so a run can be repeated. Timeouts use
// the steady clock. Incarnation numbers use the wall clock (Ringpop: milliseconds since 1970).
#pragma once

#include <chrono>

namespace ringside {

using Clock = std::chrono::steady_clock;  // the cores use its types, but never call now()
using Instant = Clock::time_point;
using Duration = Clock::duration;
using Millis = std::chrono::milliseconds;
using WallTime = std::chrono::sys_time<std::chrono::milliseconds>;

struct Now {
  Instant steady;
  WallTime wall;
};

inline constexpr Instant never = Instant::max();

}  // namespace ringside

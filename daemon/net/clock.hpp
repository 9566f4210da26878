// Reads the clocks. The pure layers must not use this file: they get the time as an argument (base/time.hpp).
#pragma once

#include <chrono>

#include "daemon/base/time.hpp"

namespace ringside::net {

inline WallTime wall_now() {
  return std::chrono::floor<Millis>(std::chrono::system_clock::now());
}

inline Now now() {
  return {Clock::now(), wall_now()};
}

}  // namespace ringside::net

// Prints the next times of a cron expression for test_cron.py, one a line. All times are seconds since 1970.
//
// usage: cron_times EXPRESSION AFTER COUNT
#include <iostream>

#include "daemon/calendar/cron.hpp"

int main(int argc, char** argv) {
  if (argc != 4) return 2;
  ringside::WallTime time{std::chrono::seconds(std::stoll(argv[2]))};
  for (int left = std::stoi(argv[3]); left > 0; --left) {
    const auto next = ringside::calendar::next_time(argv[1], time);
    if (!next) {
      std::cerr << next.error() << '\n';
      return 1;
    }
    time = *next;
    std::cout << time.time_since_epoch() / std::chrono::seconds(1) << '\n';
  }
}

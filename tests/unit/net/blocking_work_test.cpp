// Blocking work runs outside the event loop, one job at a time.
#include "daemon/net/blocking_work.hpp"

#include <catch2/catch.hpp>
#include <thread>

namespace blocking_work_test {

using namespace ringside;

TEST_CASE("each blocking job sees the result of the previous one, and runs on another thread") {
  boost::asio::io_context io;
  net::BlockingWork blocking(io);
  int state = 1;
  std::vector<int> results;
  bool elsewhere = true;
  const auto here = std::this_thread::get_id();
  for (int factor : {2, 3, 5})
    blocking.run([&] { return state; },
                 [factor, here, &elsewhere](int taken) {
                   elsewhere = elsewhere && std::this_thread::get_id() != here;
                   return taken * factor;
                 },
                 [&](int result) { results.push_back(state = result); });
  io.run();  // ends by itself: nothing is left
  CHECK(results == std::vector{2, 6, 30});
  CHECK(elsewhere);
}

}  // namespace blocking_work_test

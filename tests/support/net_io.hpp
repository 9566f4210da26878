// Tests of the data plane use io_uring, or epoll with RINGSIDE_NET_IO=epoll. scripts/test runs them both ways.
#pragma once

#include <boost/asio/io_context.hpp>
#include <cstdlib>
#include <iostream>
#include <memory>
#include <string_view>
#include <utility>

#include "daemon/net/poller.hpp"

namespace ringside::test {

inline std::unique_ptr<net::Uring> chosen_uring(
    net::Uring::Sleep sleep = net::Uring::Sleep::as_kernel_allows) {
  const char* const chosen = std::getenv("RINGSIDE_NET_IO");
  if (chosen != nullptr && std::string_view(chosen) == "epoll") return nullptr;
  auto uring = net::Uring::open(sleep);
  if (uring) return std::move(*uring);
  static bool told = false;
  if (!std::exchange(told, true))
    std::cout << "skipped: the data plane on io_uring: " << uring.error() << "\n";
  return nullptr;
}

// The event loop of a worker, for the test's own thread. One at a time. It sleeps as on old kernels, since the
// threads of real workers sleep as this one allows.
struct WorkerLoop : boost::asio::io_context {
  WorkerLoop() : io_context(1) { net::Poller::of(*this).use(chosen_uring(net::Uring::Sleep::in_poll)); }
};

}  // namespace ringside::test

// Manages the app's capacity for connections ("room"). An app may use a process or thread for each
// connection. Then a kept connection without a request blocks another one in the accept queue, perhaps of
// another worker. So a request that waits on a new connection claims room from all workers: an idle
// connection is closed at once, or else the next one whose response is complete.
//
// Shared by all workers, without a lock. With app.max_concurrency the app has room for that many connections.
// Otherwise the room is unknown, and a request claims some after it has waited (forward/keep_alive).
#pragma once

#include <atomic>
#include <cstddef>
#include <functional>
#include <vector>

#include "daemon/base/time.hpp"

namespace ringside::worker {

class AppRoom {
 public:
  // `connections_max`: how many the app accepts; 0: unknown.
  AppRoom(int connections_max, std::size_t workers) : max_(connections_max), workers_(workers) {}

  // `spare_one` tells that worker to close an idle connection if a claim is still open. It is called on any
  // worker's thread, and only while the worker has idle connections. Call connect() before the threads start.
  void connect(std::size_t worker, std::function<void()> spare_one) {
    workers_[worker].spare_one = std::move(spare_one);
  }

  // Sets the number of connections that this worker has, and how many of them are idle.
  void count(std::size_t worker, std::size_t open, std::size_t idle) noexcept {
    workers_[worker].open.store(open, std::memory_order_relaxed);
    workers_[worker].idle.store(idle, std::memory_order_relaxed);
  }

  // A connection was opened. If there are now more than the app accepts, an idle one is closed.
  void opened() {
    if (max_ == 0) return;
    std::size_t open = 0;
    for (const Worker& worker : workers_) open += worker.open.load(std::memory_order_relaxed);
    if (open > static_cast<std::size_t>(max_) && any_idle()) claim();
  }

  [[nodiscard]] bool any_idle() const noexcept {
    for (const Worker& worker : workers_)
      if (worker.idle.load(std::memory_order_relaxed) > 0) return true;
    return false;
  }

  // Claims room: the next connection that is not in use is closed.
  void claim() {
    claims_.fetch_add(1);
    for (const Worker& worker : workers_)
      if (worker.idle.load(std::memory_order_relaxed) > 0) return worker.spare_one();
  }

  [[nodiscard]] bool claimed() const noexcept { return claims_.load(std::memory_order_relaxed) > 0; }

  // Takes one claim and returns true if there is one. The caller then closes a connection, or withdraws its
  // own claim.
  [[nodiscard]] bool take_claim() noexcept {
    int claims = claims_.load(std::memory_order_relaxed);
    while (claims > 0)
      if (claims_.compare_exchange_weak(claims, claims - 1)) return true;
    return false;
  }

  // Until this time no worker keeps a connection.
  void pause(Instant until) noexcept { paused_until_.store(until, std::memory_order_relaxed); }
  [[nodiscard]] bool paused() noexcept {
    const Instant until = paused_until_.load(std::memory_order_relaxed);
    if (until == Instant{}) return false;
    if (Clock::now() < until) return true;
    paused_until_.store({}, std::memory_order_relaxed);
    return false;
  }

 private:
  struct alignas(64) Worker {  // each has its own cache line, because every request writes to it
    std::atomic<std::size_t> open = 0, idle = 0;
    std::function<void()> spare_one;
  };

  int max_;
  std::vector<Worker> workers_;
  std::atomic<int> claims_ = 0;
  std::atomic<Instant> paused_until_{};
};

}  // namespace ringside::worker

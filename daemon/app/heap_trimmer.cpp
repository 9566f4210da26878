#include "daemon/app/heap_trimmer.hpp"

#include <malloc.h>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <cstdlib>
#include <ctime>
#include <future>
#include <mutex>

#include "daemon/base/limits.hpp"

namespace ringside::app {
namespace {

// The highest thresholds that glibc would choose by itself (mallopt(3)). With lower ones, every large
// allocation would need fresh pages from the kernel.
constexpr int heap_mmap_threshold = 32 << 20, heap_trim_threshold = 64 << 20;
// Freeing a block of at least this size makes free() consider trimming the top of its arena.
constexpr std::size_t trim_trigger_bytes = 64 << 10;
// Waits this many times as long as a trim took, so that a large heap is locked for at most 0.5 % of the time.
constexpr int trim_pause_factor = 200;

// malloc_trim() only trims the top of the main arena. For other arenas, only free() does that.
void trim_heap() {
  ::mallopt(M_TRIM_THRESHOLD, 0);
  void* volatile block = std::malloc(trim_trigger_bytes);  // the compiler would otherwise remove both calls
  std::free(block);
  ::mallopt(M_TRIM_THRESHOLD, heap_trim_threshold);
  ::malloc_trim(0);
}

std::chrono::nanoseconds thread_cpu_time() {
  timespec time{};
  ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return std::chrono::seconds(time.tv_sec) + std::chrono::nanoseconds(time.tv_nsec);
}

void trim_until_stopped(const std::stop_token& stop, std::promise<void> has_arena) {
  trim_heap();
  has_arena.set_value();
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any stopped;
  std::chrono::nanoseconds pause = limits::heap_trim_pause;
  while (!stopped.wait_for(lock, stop, pause, [&stop] { return stop.stop_requested(); })) {
    const auto before = thread_cpu_time();
    trim_heap();
    pause = std::max<std::chrono::nanoseconds>(limits::heap_trim_pause,
                                               trim_pause_factor * (thread_cpu_time() - before));
  }
}

}  // namespace

std::jthread start_heap_trimmer() {
  ::mallopt(M_MMAP_THRESHOLD, heap_mmap_threshold);
  std::promise<void> has_arena;
  const auto started = has_arena.get_future();
  std::jthread thread(trim_until_stopped, std::move(has_arena));
  started.wait();
  return thread;
}

}  // namespace ringside::app

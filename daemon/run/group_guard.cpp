#include "daemon/run/group_guard.hpp"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <thread>

#include "daemon/base/limits.hpp"
#include "daemon/run/process.hpp"

namespace ringside::run {
namespace {

// Signals the process group, and returns whether all its processes have exited within `limit`.
bool end_group(pid_t leader, int signal, Duration limit) {
  signal_group(leader, signal);
  const Instant until = Clock::now() + limit;
  while (is_group_alive(leader) && Clock::now() < until) std::this_thread::sleep_for(Millis(10));
  return !is_group_alive(leader);
}

[[noreturn]] void guard_group(int pipe, int lock) {
  ::setpgid(0, 0);  // so that the watchdog survives if the parent's whole group is killed
  ::prctl(PR_SET_NAME, "ringside guard");
  ::dup2(pipe, STDIN_FILENO);
  ::dup2(lock, STDOUT_FILENO);
  ::closefrom(STDERR_FILENO);
  pid_t leader = 0;
  while (::read(STDIN_FILENO, &leader, sizeof leader) == sizeof leader) {
  }
  if (leader != 0 && !end_group(leader, SIGTERM, limits::orphan_time))
    end_group(leader, SIGKILL, Millis(500));
  ::_exit(0);
}

}  // namespace

GroupGuard::GroupGuard(int lock) {
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC) != 0) return;
  const Descriptor from_parent(ends[0]);
  to_guard_ = Descriptor(ends[1]);
  guard_ = ::fork();
  if (guard_ == 0) guard_group(from_parent.get(), lock);
}

GroupGuard::~GroupGuard() {
  watch(0);
  to_guard_ = Descriptor();
  if (guard_ > 0) ::waitpid(guard_, nullptr, 0);
}

void GroupGuard::watch(pid_t leader) const {
  [[maybe_unused]] const auto written = ::write(to_guard_.get(), &leader, sizeof leader);
}

}  // namespace ringside::run

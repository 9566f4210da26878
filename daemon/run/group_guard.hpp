// Ends the app's process group if `ringside run` is killed. The kernel signals only the app's first process, and
// only once. What a start script has started, or a server that finishes a long request, would keep the app's
// port from the next start.
#pragma once

#include <sys/types.h>

#include "daemon/run/descriptor.hpp"

namespace ringside::run {

class GroupGuard {
 public:
  // Forks the guard's process, so no other thread may run. The process keeps `lock` open until it exits, and no
  // other descriptor. If it cannot be started, nothing is guarded.
  explicit GroupGuard(int lock);
  ~GroupGuard();  // waits for the guard's process
  GroupGuard(const GroupGuard&) = delete;
  GroupGuard& operator=(const GroupGuard&) = delete;

  // Names the group that gets SIGTERM when this process dies, and SIGKILL after limits::orphan_time. 0: none.
  void watch(pid_t leader) const;

 private:
  Descriptor to_guard_;  // a pipe; its end tells the guard that this process is gone
  pid_t guard_ = -1;
};

}  // namespace ringside::run

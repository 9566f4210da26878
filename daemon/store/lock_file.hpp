// An exclusive lock between processes and threads (flock(2)), with a timeout. Waiters sleep in the kernel, so
// they get the lock as soon as it is free. Private to store/.
#pragma once

#include <memory>

#include "daemon/base/time.hpp"

namespace ringside::store {

class LockFile {
 public:
  explicit LockFile(int fd) : fd_(fd) {}  // takes ownership of the descriptor
  ~LockFile();
  LockFile(const LockFile&) = delete;
  LockFile& operator=(const LockFile&) = delete;

  struct Unlock {
    void operator()(const LockFile*) const;
  };
  using Hold = std::unique_ptr<const LockFile, Unlock>;  // releases the lock when it is destroyed

  // Waits for the lock and takes it. Returns null if `timeout` passes first or flock() fails.
  [[nodiscard]] Hold take(Millis timeout) const;

 private:
  int fd_;
};

}  // namespace ringside::store

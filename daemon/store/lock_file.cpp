#include "daemon/store/lock_file.hpp"

#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <ctime>
#include <mutex>

namespace ringside::store {
namespace {

// flock() has no timeout, and only a signal ends its wait. While an Interrupter exists, its thread gets one
// every 100 ms. The signal is SIGURG, which is ignored by default and has no other use in ringside.
class Interrupter {
 public:
  Interrupter() {
    static std::once_flag installed;
    std::call_once(installed, [] {
      struct sigaction action{};  // without SA_RESTART
      action.sa_handler = [](int) {};
      ::sigaction(SIGURG, &action, nullptr);
    });
    sigset_t signals;  // the process may have inherited a mask
    ::sigemptyset(&signals);
    ::sigaddset(&signals, SIGURG);
    ::pthread_sigmask(SIG_UNBLOCK, &signals, nullptr);
    sigevent event{};
    event.sigev_notify = SIGEV_THREAD_ID;
    event.sigev_signo = SIGURG;
    event._sigev_un._tid = ::gettid();  // sigev_notify_thread_id, which older versions of glibc lack
    exists_ = ::timer_create(CLOCK_MONOTONIC, &event, &timer_) == 0;
    constexpr timespec period{.tv_sec = 0, .tv_nsec = 100'000'000};
    constexpr itimerspec times{.it_interval = period, .it_value = period};
    if (exists_) ::timer_settime(timer_, 0, &times, nullptr);
  }
  ~Interrupter() {
    if (exists_) ::timer_delete(timer_);
  }
  Interrupter(const Interrupter&) = delete;
  Interrupter& operator=(const Interrupter&) = delete;

 private:
  timer_t timer_{};
  bool exists_ = false;  // false if RLIMIT_SIGPENDING is reached: the wait then has no timeout
};

}  // namespace

LockFile::~LockFile() {
  ::close(fd_);
}

void LockFile::Unlock::operator()(const LockFile* file) const {
  ::flock(file->fd_, LOCK_UN);
}

LockFile::Hold LockFile::take(Millis timeout) const {
  if (::flock(fd_, LOCK_EX | LOCK_NB) == 0) return Hold(this);
  const Instant deadline = Clock::now() + timeout;
  const Interrupter interrupter;
  while (::flock(fd_, LOCK_EX) != 0)
    if (errno != EINTR || Clock::now() >= deadline) return nullptr;
  return Hold(this);
}

}  // namespace ringside::store

#include "daemon/store/lock_file.hpp"

#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <ctime>
#include <mutex>

namespace ringside::store {
namespace {

// flock() has no timeout, and only a signal ends its wait. An Interrupter sends its thread one
// periodically. The signal is SIGURG, which is ignored by default and has no other use in ringside.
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
  }
  ~Interrupter() {
    if (exists_) ::timer_delete(timer_);
  }
  Interrupter(const Interrupter&) = delete;
  Interrupter& operator=(const Interrupter&) = delete;

  // `period` is less than a second. Zero: no more signals.
  void set_period(std::chrono::nanoseconds period) const {
    const timespec time{.tv_sec = 0, .tv_nsec = static_cast<long>(period.count())};
    const itimerspec times{.it_interval = time, .it_value = time};
    if (exists_) ::timer_settime(timer_, 0, &times, nullptr);
  }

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
  thread_local const Interrupter interrupter;
  interrupter.set_period(Millis(100));
  bool is_taken = false;
  do is_taken = ::flock(fd_, LOCK_EX) == 0;
  while (!is_taken && errno == EINTR && Clock::now() < deadline);
  interrupter.set_period({});
  return Hold(is_taken ? this : nullptr);
}

}  // namespace ringside::store

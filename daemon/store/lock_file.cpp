#include "daemon/store/lock_file.hpp"

#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <ctime>
#include <mutex>

namespace ringside::store {
namespace {

// flock() has no timeout, and only a signal ends its wait. An Interrupter periodically signals the thread
// that created it. The signal is SIGURG, which is ignored by default and has no other use in ringside.
class Interrupter {
 public:
  Interrupter() {
    static std::once_flag installed;
    std::call_once(installed, [] {
      struct sigaction action{};  // no SA_RESTART, so that the signal makes flock() return
      action.sa_handler = [](int) {};
      ::sigaction(SIGURG, &action, nullptr);
    });
    sigset_t signals;  // unblocks the signal, which an inherited mask may block
    ::sigemptyset(&signals);
    ::sigaddset(&signals, SIGURG);
    ::pthread_sigmask(SIG_UNBLOCK, &signals, nullptr);
    sigevent event{};
    event.sigev_notify = SIGEV_THREAD_ID;
    event.sigev_signo = SIGURG;
    event._sigev_un._tid = ::gettid();  // this is sigev_notify_thread_id, a name that older glibc lacks
    has_timer_ = ::timer_create(CLOCK_MONOTONIC, &event, &timer_) == 0;
  }
  ~Interrupter() {
    if (has_timer_) ::timer_delete(timer_);
  }
  Interrupter(const Interrupter&) = delete;
  Interrupter& operator=(const Interrupter&) = delete;

  // Sends the signal every `period`, which must be less than a second. Zero stops the signals.
  void set_period(std::chrono::nanoseconds period) const {
    const timespec time{.tv_sec = 0, .tv_nsec = static_cast<long>(period.count())};
    const itimerspec times{.it_interval = time, .it_value = time};
    if (has_timer_) ::timer_settime(timer_, 0, &times, nullptr);
  }

 private:
  timer_t timer_{};
  bool has_timer_ = false;  // false: timer_create() failed (RLIMIT_SIGPENDING), so lock waits have no timeout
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

// What a descriptor of a simulated process refers to, and the waiting for it: epoll(7), eventfd(2) and timerfd_create(2).
#pragma once

#include <sys/epoll.h>

#include <span>

#include "tests/simulator/kernel/scheduler.hpp"

namespace ringside::simulator {

class Epoll;

// An open file description. It is closed when its last descriptor is.
class File {
 public:
  File() = default;
  File(const File&) = delete;
  File& operator=(const File&) = delete;
  virtual ~File();

  [[nodiscard]] virtual std::uint32_t events() = 0;  // what is true now: EPOLLIN and so on
  void signal(std::uint32_t events);                 // an edge: these events have just happened
  // Blocks until one of the events is true, or an error. False: the deadline has come first.
  bool await(std::uint32_t events, Time deadline);

 private:
  friend class Epoll;
  struct Interest {
    Epoll& epoll;
    File& file;
    int descriptor;
    epoll_event wanted;
    bool is_listed = false;  // in Epoll::listed_
  };
  std::vector<Interest*> interests_;
  WaitQueue waiting_;
};

class Epoll final : public File {
 public:
  ~Epoll() override;
  [[nodiscard]] std::uint32_t events() override;
  // Like epoll_ctl(2). Returns 0 or the negative errno.
  int control(int operation, int descriptor, File&, const epoll_event*);
  // Like epoll_wait(2) without a timeout.
  int take(std::span<epoll_event>);

 private:
  friend class File;
  static std::uint32_t true_of(const Interest&);
  void list(Interest&);
  void remove(Interest&);

  std::map<int, Interest> watched_;  // by descriptor; a process never uses a number twice
  std::vector<Interest*> listed_;    // those that may have events
};

// Asio writes to its eventfd once, and never reads it. It wakes a thread with EPOLL_CTL_MOD.
class EventFile final : public File {
 public:
  [[nodiscard]] std::uint32_t events() override { return EPOLLIN; }
};

class TimerFile final : public File, public std::enable_shared_from_this<TimerFile> {
 public:
  [[nodiscard]] std::uint32_t events() override { return due_ <= now() ? EPOLLIN : 0U; }
  void set(Time due);

 private:
  Time due_ = forever;
};

// Simulated descriptors begin here. Lower ones are real, such as those of the store's file.
inline constexpr int first_descriptor = 1 << 24;

// These are for the current process.
int add_descriptor(std::shared_ptr<File>);
void close_descriptor(int);
// Throws if the descriptor is closed or of another kind, since either is a fault of the caller.
template <class Kind = File>
Kind& file_of(int descriptor) {
  return dynamic_cast<Kind&>(*Scheduler::current()->process.files.at(descriptor));
}

}  // namespace ringside::simulator

// An io_uring(7) for the sockets of one thread: one system call receives from all of them, and one sends to all.
//
// The kernel works only during the calls of this class (IORING_SETUP_DEFER_TASKRUN), and no call runs code of its
// users. send() and stop() return when the kernel has finished, so it never refers to memory that has been freed.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/result.hpp"

struct io_uring_cqe;
struct io_uring_sqe;

namespace ringside::net {

class Uring {
 public:
  // What the kernel has received for one socket.
  class Inbox {
   public:
    [[nodiscard]] bool receiving() const { return socket_ >= 0; }
    [[nodiscard]] std::string_view bytes() const { return bytes_; }
    void consume(std::size_t count);
    void keep();  // copies bytes() out of the shared buffers

    bool ended = false;  // the end of the stream or an error follows bytes()
    int error = 0;       // as errno; the socket does not report it again

   private:
    friend class Uring;
    void append(std::string_view);

    int socket_ = -1;          // that is being received from
    std::uint32_t place_ = 0;  // in filled_, from 1; 0: not there
    std::string_view bytes_;   // in the shared buffers, or the end of kept_
    std::string kept_;
  };

  struct Send {
    int socket;
    std::string_view bytes;
    std::size_t sent = 0;  // what the socket has taken without waiting; 0 after an error
  };

  // Before Linux 6.15 a thread that sleeps in io_uring_enter(2) counts as waiting for a disk, so an idle host would show
  // 100 % iowait. There it sleeps in poll(2).
  enum class Sleep : std::uint8_t { as_kernel_allows, in_poll };

  // On any thread. Needs Linux 6.1. The error says why the kernel refuses and what to change.
  static Result<std::unique_ptr<Uring>, std::string> open(Sleep = Sleep::as_kernel_allows);
  // The calling thread is the only one that may use or destroy it from now on.
  void enable();
  ~Uring();  // stops all inboxes; they keep their bytes
  Uring(const Uring&) = delete;
  Uring& operator=(const Uring&) = delete;

  // Fills the inbox until stop(), until the stream ends, or until the buffers run out. It does not begin if
  // the kernel can watch no more sockets.
  void receive(int socket, Inbox&);
  void stop(Inbox&);    // what has arrived until now stays in it
  void forget(Inbox&);  // stops it, and next() does not return it
  void send(std::span<Send>);

  // Waits until an inbox has news or one of `descriptors` is readable, and returns which of them are. They are the
  // same in all calls. `timeout_ms`: as of poll(2). May return early.
  std::array<bool, 2> wait(std::array<int, 2> descriptors, int timeout_ms);
  [[nodiscard]] bool has_news() const { return taken_ < filled_.size(); }
  // An inbox with news, whose bytes the caller must consume or keep. nullptr: there are no more, and the kernel has
  // its buffers back.
  Inbox* next();

 private:
  struct Queues;
  Uring();
  io_uring_sqe& prepare();
  std::size_t enter(unsigned wait_for, int timeout_ms = -1);
  void sleep_in_poll(std::array<int, 2> descriptors, int timeout_ms);
  void complete(const io_uring_cqe&);
  void fill(Inbox&, const io_uring_cqe&);
  void provide_buffers();

  enum class Descriptor : std::uint32_t { unwatched, watched, readable };
  std::unique_ptr<Queues> queues_;
  std::vector<Inbox*> filled_;
  std::size_t taken_ = 0;  // of filled_
  std::vector<std::uint16_t> used_buffers_;
  std::size_t receives_ = 0, sends_ = 0;     // that the kernel has not finished
  std::array<Descriptor, 2> descriptors_{};  // of wait()
};

}  // namespace ringside::net

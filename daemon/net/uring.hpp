// An io_uring(7) for the sockets of one thread, so that a single system call can receive from or send to all
// of them.
//
// The kernel performs operations only while one of this class's methods is running
// (IORING_SETUP_DEFER_TASKRUN), and none of the methods runs a callback. send() and stop() wait for their
// operations to complete, so the kernel never touches freed memory.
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
  // The bytes that the kernel has received for one socket.
  class Inbox {
   public:
    [[nodiscard]] bool receiving() const { return socket_ >= 0; }
    [[nodiscard]] std::string_view bytes() const { return bytes_; }
    void consume(std::size_t count);
    void keep();  // copies bytes() out of the Uring's shared buffers, which the kernel will reuse

    bool ended = false;  // the end of the stream or an error follows bytes()
    int error = 0;       // the errno that ended the stream; the socket does not report it again

   private:
    friend class Uring;
    void append(std::string_view);

    int socket_ = -1;                   // the socket being received from
    std::uint32_t ready_position_ = 0;  // 1-based position in ready_inboxes_; 0: not in it
    std::string_view bytes_;  // unread bytes; points into the shared buffers or at the tail of owned_bytes_
    std::string owned_bytes_;
  };

  struct Send {
    int socket;
    std::string_view bytes;
    std::size_t sent = 0;  // bytes that the socket accepted without blocking; 0 after an error
  };

  // Before Linux 6.15 a thread that sleeps in io_uring_enter(2) counts as waiting for a disk, so an idle host
  // would show 100 % iowait. On those kernels the thread sleeps in poll(2).
  enum class Sleep : std::uint8_t { as_kernel_allows, in_poll };

  // May be called on any thread. Needs Linux 6.1. The error explains why the kernel refused, and how to fix
  // it.
  static Result<std::unique_ptr<Uring>, std::string> open(Sleep = Sleep::as_kernel_allows);
  // Binds the Uring to the calling thread: from now on no other thread may use or destroy it.
  void enable();
  ~Uring();  // stops receiving into all inboxes, which keep their unread bytes
  Uring(const Uring&) = delete;
  Uring& operator=(const Uring&) = delete;

  // Starts receiving into the inbox. Receiving ends at stop(), at EOF, or when the shared buffers run out.
  // If epoll cannot watch the socket, receiving does not start; check Inbox::receiving().
  void receive(int socket, Inbox&);
  void stop(Inbox&);    // stops receiving; the bytes received so far stay in the inbox
  void forget(Inbox&);  // like stop(), and next() no longer returns the inbox
  void send(std::span<Send>);

  // Waits until an inbox has changed or one of `descriptors` is readable, and returns which descriptors are
  // readable. `descriptors` must be the same in every call. `timeout_ms` is as in poll(2). May return early.
  std::array<bool, 2> wait(std::array<int, 2> descriptors, int timeout_ms);
  [[nodiscard]] bool has_ready_inbox() const { return next_ready_index_ < ready_inboxes_.size(); }
  // Returns the next inbox that has changed, or nullptr. The caller must consume() or keep() its bytes,
  // because the call that returns nullptr gives the shared buffers back to the kernel.
  Inbox* next();

 private:
  struct Queues;
  Uring();
  io_uring_sqe& next_submission();
  // Submits operations and waits for `wait_for` completions. Returns how many completions it processed.
  std::size_t enter(unsigned wait_for, int timeout_ms = -1);
  void sleep_in_poll(std::array<int, 2> descriptors, int timeout_ms);
  void handle_completion(const io_uring_cqe&);
  void fill_inbox(Inbox&, const io_uring_cqe&);
  void provide_buffers();

  enum class Descriptor : std::uint32_t { unwatched, watched, readable };
  std::unique_ptr<Queues> queues_;
  std::vector<Inbox*> ready_inboxes_;
  std::size_t next_ready_index_ = 0;  // index in ready_inboxes_ at which next() continues
  std::vector<std::uint16_t> used_buffers_;
  std::size_t pending_receives_ = 0, pending_sends_ = 0;  // operations that the kernel has not finished
  std::array<Descriptor, 2> descriptors_{};               // the states of the descriptors of wait()
};

}  // namespace ringside::net

// Tells the streams of one thread that their sockets have become readable or writable.
//
// All sockets are in one edge-triggered epoll instance, and Asio watches only that instance's descriptor. As
// a result, each socket is registered only once, no extra read is needed to find out that a socket is
// drained, and polling takes a fixed number of system calls per loop iteration, no matter how many sockets
// are ready. Each io_context has one Poller, which is created when the first stream needs it.
//
// If the thread has a Uring, short messages arrive through io_uring instead (see WatchedSocket). The Uring
// then also watches the epoll descriptor, in place of Asio.
#pragma once

#include <sys/types.h>

#include <boost/asio/execution_context.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/posix/basic_stream_descriptor.hpp>
#include <boost/system/error_code.hpp>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "daemon/net/pipe.hpp"
#include "daemon/net/uring.hpp"

struct epoll_event;

namespace ringside::net {

class Poller final : public boost::asio::execution_context::service {
 public:
  using key_type = Poller;
  static boost::asio::execution_context::id id;
  explicit Poller(boost::asio::execution_context&);
  static Poller& of(boost::asio::io_context& io) { return boost::asio::use_service<Poller>(io); }

  // Makes the thread sleep in the Uring and receive through it. Pass nullptr before the thread ends; after
  // that, sockets that are still open can only be closed. Call this on the context's thread, which must not
  // run any other context.
  void use(std::unique_ptr<Uring>);
  [[nodiscard]] Uring* uring() const { return uring_.get(); }
  // A macro in asio_src.cpp makes Asio call this function instead of epoll_wait(2).
  static int wait_for_asio(int epoll, epoll_event* events, int capacity, int timeout_ms);

  // Sets the callback that runs at the end of each round, before the loop waits again. A round serves all
  // streams that were ready at the same time. The callback replaces any previous one.
  void after_each_round(std::function<void()> call) { after_round_ = std::move(call); }
  [[nodiscard]] bool in_round() const { return dispatching_; }
  // The pipe for splice(2), shared by all streams of the thread. It is empty except during a splice.
  [[nodiscard]] Pipe& pipe() { return pipe_; }
  // A read buffer that streams borrow while they have input, so that idle connections need no buffer.
  [[nodiscard]] std::vector<char>& spare_buffer() { return spare_buffer_; }

 private:
  friend class WatchedSocket;

  void shutdown() override;
  // Asks Asio to report when epoll_ has events.
  void arm();
  int poll_round();  // returns the number of events
  void post_round(bool with_epoll);
  void run_round(std::span<const epoll_event>);

  using Executor = boost::asio::io_context::executor_type;
  using Descriptor = boost::asio::posix::basic_stream_descriptor<Executor>;
  int epoll_;
  Descriptor asio_descriptor_;  // lets Asio watch epoll_, unless a Uring watches it
  std::optional<boost::asio::executor_work_guard<Executor>> work_;  // set while any socket is watched
  std::size_t watched_count_ = 0;
  std::unique_ptr<Uring> uring_;
  bool armed_ = false, round_posted_ = false;
  bool dispatching_ = false;
  // Keeps sockets that were closed during a round alive until that round's events have been dispatched.
  std::vector<std::shared_ptr<void>> closed_in_round_;
  std::function<void()> after_round_;
  Pipe pipe_;
  std::vector<char> spare_buffer_;
};

// A connected socket that gets its events from the thread's Poller. It behaves the same with and without
// io_uring.
//
// With io_uring, the kernel delivers short messages straight into the socket's inbox, so reading needs no
// system call. The socket switches to epoll and recv(2) when its reader falls behind or a long body arrives.
// Unread bytes then stay in the kernel, which applies backpressure to the sender and allows splice(2). After
// a series of short messages, the socket switches back to io_uring.
class WatchedSocket : private Uring::Inbox {
 public:
  WatchedSocket(const WatchedSocket&) = delete;
  WatchedSocket& operator=(const WatchedSocket&) = delete;

  // Registers the socket for events. This can fail, because the kernel limits the number of watched sockets
  // per user (fs.epoll.max_user_watches). After a failure, no events are reported.
  [[nodiscard]] boost::system::error_code watch();
  [[nodiscard]] int descriptor() const { return socket_; }  // -1 after close() and release()

  // Like non-blocking recv(2). If this returns fewer than `capacity` bytes, on_ready() reports the next
  // input.
  ssize_t receive(char* to, std::size_t capacity);
  [[nodiscard]] bool may_splice() const;  // true if no buffered input or error comes first
  void await_writable();                  // requests EPOLLOUT; call it when a send would block
  void stay_on_epoll();                   // permanently stops using io_uring; loses no bytes

  // Closes the socket. `owner` keeps this object alive until the current events have been dispatched.
  void close(std::shared_ptr<void> owner);
  // Like close(), but leaves the descriptor open for the caller. Returns the unread bytes of the inbox.
  [[nodiscard]] std::string release(std::shared_ptr<void> owner);

 protected:
  WatchedSocket(Poller& thread_poller, int socket) : poller(thread_poller), socket_(socket) {}
  virtual ~WatchedSocket() = default;
  // `events` is an epoll event mask. Edge-triggered: called again only after a new event.
  virtual void on_ready(std::uint32_t events) = 0;

  Poller& poller;

 private:
  friend class Poller;
  void on_polled(std::uint32_t events);
  void on_received();
  // Counts consecutive short reads, and switches back to io_uring after enough of them.
  void count_read(bool is_short);
  int epoll_control(int operation, std::uint32_t events);  // calls epoll_ctl(2) for this socket
  [[nodiscard]] std::uint32_t wanted_events() const;
  void update_events();
  void unwatch(std::shared_ptr<void> owner);

  int socket_;
  std::uint32_t events_ = 0;       // the mask registered with epoll; 0: not watched
  int short_reads_ = 0;            // consecutive short reads by recv(2); enough of them resume io_uring
  bool has_send_blocked_ = false;  // a send has blocked at least once, so EPOLLOUT is watched
  bool stays_on_epoll_ = false;
};

}  // namespace ringside::net

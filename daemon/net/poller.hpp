// Tells the streams of one thread that their sockets have become readable or writable.
//
// One edge-triggered epoll descriptor holds all the sockets, and Asio watches only that descriptor. So a
// socket is registered only once, a read that drains it is not followed by an empty read, and an iteration of
// the loop costs a fixed number of system calls however many sockets are ready. Each io_context has one
// Poller, created when the first stream needs it.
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

  // Makes the thread sleep in the Uring, and its sockets use the Uring. Pass nullptr before the thread ends;
  // open sockets can then only be closed. Call on the context's thread, which must run no other context.
  void use(std::unique_ptr<Uring>);
  [[nodiscard]] Uring* uring() const { return uring_.get(); }
  // Asio calls this in place of epoll_wait(2), by a macro in asio_src.cpp.
  static int wait_for_asio(int epoll, epoll_event* events, int room, int timeout_ms);

  // Sets the callback that runs after all streams that were ready together have been served, before the loop
  // waits again. There is only one such callback.
  void after_each_round(std::function<void()> call) { after_round_ = std::move(call); }
  [[nodiscard]] bool in_round() const { return dispatching_; }
  // The pipe for splice(2), shared by all streams of the thread. It is empty except during a splice.
  [[nodiscard]] Pipe& pipe() { return pipe_; }
  // A read buffer that streams borrow while they have input, so that idle connections need no buffer.
  [[nodiscard]] std::vector<char>& spare_buffer() { return spare_buffer_; }

 private:
  friend class WatchedSocket;

  void shutdown() override;
  void arm();
  int poll_round();  // returns the number of events
  void post_round(bool with_epoll);
  void run_round(std::span<const epoll_event>);

  using Executor = boost::asio::io_context::executor_type;
  using Descriptor = boost::asio::posix::basic_stream_descriptor<Executor>;
  int epoll_;
  Descriptor in_asio_;  // lets Asio watch epoll_, unless a Uring watches it
  std::optional<boost::asio::executor_work_guard<Executor>> work_;  // set while any socket is watched
  std::size_t watched_ = 0;
  std::unique_ptr<Uring> uring_;
  bool armed_ = false, round_posted_ = false;
  bool dispatching_ = false;
  std::vector<std::shared_ptr<void>> removed_;
  std::function<void()> after_round_;
  Pipe pipe_;
  std::vector<char> spare_buffer_;
};

// A connected socket whose events the thread's Poller reports. It behaves the same with and without io_uring.
//
// With io_uring the kernel receives short messages into the socket's inbox, and reading needs no system call.
// The socket switches to epoll and recv(2) when its reader falls behind or a long body arrives. Bytes then
// stay in the kernel, which slows the sender and allows splice(2). The socket returns to io_uring after a
// series of short messages.
class WatchedSocket : private Uring::Inbox {
 public:
  WatchedSocket(const WatchedSocket&) = delete;
  WatchedSocket& operator=(const WatchedSocket&) = delete;

  // Registers the socket for events. If this fails, no event will come. It can fail because the kernel limits
  // the watched sockets per user (fs.epoll.max_user_watches).
  [[nodiscard]] boost::system::error_code watch();
  [[nodiscard]] int descriptor() const { return socket_; }  // -1 after close() and release()

  // Like non-blocking recv(2). If this returns fewer than `room` bytes, on_ready() reports the next input.
  ssize_t receive(char* to, std::size_t room);
  [[nodiscard]] bool may_splice() const;  // the next bytes come from the descriptor, not the inbox
  void await_writable();                  // requests EPOLLOUT; call it when a send would block
  void stay_on_epoll();                   // stops using io_uring for this socket for good; no byte is lost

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
  void count_read(bool is_short);
  int control(int operation, std::uint32_t events);  // calls epoll_ctl(2) for this socket
  [[nodiscard]] std::uint32_t wanted_events() const;
  void update_events();
  void unwatch(std::shared_ptr<void> owner);

  int socket_;
  std::uint32_t events_ = 0;  // the mask registered with epoll; 0: not watched
  int short_reads_ = 0;       // consecutive short reads by recv(2); enough of them resume io_uring
  bool was_full_ = false;     // a send once found the socket's buffer full, so EPOLLOUT is watched
  bool stays_on_epoll_ = false;
};

}  // namespace ringside::net

// A connected socket whose events the thread's Poller reports. It behaves the same with and without io_uring.
//
// With io_uring the kernel receives short messages into the socket's inbox, and reading them takes no system call.
// The socket changes to epoll and recv(2) when its reader falls behind or a long body arrives: the bytes then stay in
// the kernel, which slows the sender down and allows splice(2). It changes back after a row of short messages.
#pragma once

#include <sys/types.h>

#include <boost/system/error_code.hpp>
#include <cstdint>
#include <memory>
#include <string>

#include "daemon/net/uring.hpp"

namespace ringside::net {

class Poller;

class WatchedSocket : private Uring::Inbox {
 public:
  WatchedSocket(const WatchedSocket&) = delete;
  WatchedSocket& operator=(const WatchedSocket&) = delete;

  // An error: no event will come. The kernel bounds what all processes of a user watch together
  // (fs.epoll.max_user_watches).
  [[nodiscard]] boost::system::error_code watch();
  [[nodiscard]] int descriptor() const { return socket_; }  // -1 after close() and release()

  // As recv(2) without blocking. After fewer than `room` bytes, more are announced by an event.
  ssize_t receive(char* to, std::size_t room);
  [[nodiscard]] bool may_splice() const;  // the next bytes are those of the descriptor
  void await_writable();                  // after a send that the socket did not take: EPOLLOUT will come
  void stay_on_epoll();                   // io_uring does not receive for it any more; no byte is lost

  // `owner` keeps this object alive while events for it are being reported.
  void close(std::shared_ptr<void> owner);
  // The same, but the descriptor stays open for the caller. Returns the bytes that have left it and were not read.
  [[nodiscard]] std::string release(std::shared_ptr<void> owner);

 protected:
  WatchedSocket(Poller& thread_poller, int socket) : poller(thread_poller), socket_(socket) {}
  virtual ~WatchedSocket() = default;
  // `events` as epoll gives them. Told again only after something new has happened.
  virtual void on_ready(std::uint32_t events) = 0;

  Poller& poller;

 private:
  friend class Poller;
  void on_polled(std::uint32_t events);
  void on_received();
  void count_read(bool is_short);
  [[nodiscard]] std::uint32_t wanted_events() const;
  void update_events();
  void unwatch(std::shared_ptr<void> owner);

  int socket_;
  std::uint32_t events_ = 0;  // that epoll reports; 0: not watched
  int short_reads_ = 0;       // in a row, by recv(2)
  bool was_full_ = false;     // a send had to wait
  bool stays_on_epoll_ = false;
};

}  // namespace ringside::net

// A connected socket whose events the thread's Poller reports. It behaves the same with and without io_uring.
//
// With io_uring the kernel receives short messages into the socket's inbox, and reading needs no system call.
// The socket switches to epoll and recv(2) when its reader falls behind or a long body arrives. Bytes then
// stay in the kernel, which slows the sender and allows splice(2). It switches back after a series of short
// messages.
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

  // After an error, no event will come. The kernel limits how many sockets all processes of a user can watch
  // (fs.epoll.max_user_watches).
  [[nodiscard]] boost::system::error_code watch();
  [[nodiscard]] int descriptor() const { return socket_; }  // -1 after close() and release()

  // Like non-blocking recv(2). After a read of fewer than `room` bytes, further bytes raise an event.
  ssize_t receive(char* to, std::size_t room);
  [[nodiscard]] bool may_splice() const;  // the next bytes come from the descriptor, not the inbox
  void await_writable();                  // after a send that the socket did not take: EPOLLOUT will come
  void stay_on_epoll();                   // io_uring does not receive for it any more; no byte is lost

  // `owner` keeps this object alive while events for it are being reported.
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
  [[nodiscard]] std::uint32_t wanted_events() const;
  void update_events();
  void unwatch(std::shared_ptr<void> owner);

  int socket_;
  std::uint32_t events_ = 0;  // the mask registered with epoll; 0: not watched
  int short_reads_ = 0;       // consecutive short reads by recv(2)
  bool was_full_ = false;     // a send had to wait
  bool stays_on_epoll_ = false;
};

}  // namespace ringside::net

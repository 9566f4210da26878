#include "daemon/net/watched_socket.hpp"

#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/net/poller.hpp"

namespace ringside::net {

boost::system::error_code WatchedSocket::watch() {
  Uring* const uring = poller.uring();
  if (uring != nullptr) uring->receive(socket_, *this);
  const auto refused = poller.add(*this, wanted_events());
  if (!refused) events_ = wanted_events();
  if (refused && uring != nullptr) {
    uring->forget(*this);
    keep();
  }
  return refused;
}

// epoll always watches for the end: a multishot receive can miss one that comes together with the last bytes.
std::uint32_t WatchedSocket::wanted_events() const {
  std::uint32_t events = EPOLLRDHUP | EPOLLET;
  if (!receiving() && !ended) events |= EPOLLIN;
  if (was_full_) events |= EPOLLOUT;
  return events;
}

void WatchedSocket::update_events() {
  if (events_ != 0 && events_ != wanted_events()) poller.change(*this, events_ = wanted_events());
}

void WatchedSocket::await_writable() {
  was_full_ = true;
  update_events();
}

void WatchedSocket::stay_on_epoll() {
  stays_on_epoll_ = true;
  if (receiving()) poller.uring()->stop(*this);
  update_events();
}

void WatchedSocket::on_polled(std::uint32_t events) {
  if ((events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0) {
    if (receiving()) poller.uring()->stop(*this);
    ended = true;
  }
  on_ready(events);
}

void WatchedSocket::on_received() {
  if (bytes().size() > limits::uring_message_bytes) poller.uring()->stop(*this);
  on_ready(EPOLLIN | (ended ? EPOLLRDHUP : 0U) | (error != 0 ? EPOLLERR : 0U));
  if (socket_ < 0) return;
  if (!bytes().empty()) {
    poller.uring()->stop(*this);
    keep();
  }
  update_events();
}

ssize_t WatchedSocket::receive(char* to, std::size_t room) {
#ifdef __SANITIZE_THREAD__
  // ThreadSanitizer infers from system calls that a send precedes its receive. It cannot see io_uring.
  [[maybe_unused]] const auto nothing = ::read(socket_, to, 0);
#endif
  std::size_t count = bytes().copy(to, room);
  consume(count);
  if (count < room && may_splice()) {
    const ssize_t more = ::recv(socket_, to + count, room - count, MSG_DONTWAIT);
    if (more <= 0 && count == 0) return more;
    if (more > 0) {
      count += static_cast<std::size_t>(more);
      count_read(count < room && count <= limits::uring_message_bytes);
    } else if (more < 0 && errno != EAGAIN) {
      ended = true;
      error = errno;
    }
  }
  if (count > 0) return static_cast<ssize_t>(count);
  errno = error != 0 ? std::exchange(error, 0) : EAGAIN;
  return -1;
}

bool WatchedSocket::may_splice() const {
  return !receiving() && bytes().empty() && error == 0;
}

void WatchedSocket::count_read(bool is_short) {
  if (poller.uring() == nullptr || ended || stays_on_epoll_) return;
  short_reads_ = is_short ? short_reads_ + 1 : 0;
  if (short_reads_ < limits::uring_short_reads) return;
  short_reads_ = 0;
  poller.uring()->receive(socket_, *this);
  update_events();
}

void WatchedSocket::close(std::shared_ptr<void> owner) {
  if (socket_ < 0) return;
  unwatch(std::move(owner));
  ::close(std::exchange(socket_, -1));
}

std::string WatchedSocket::release(std::shared_ptr<void> owner) {
  if (events_ != 0) poller.change(*this, 0);
  unwatch(std::move(owner));
  socket_ = -1;
  return std::string(bytes());
}

void WatchedSocket::unwatch(std::shared_ptr<void> owner) {
  if (poller.uring() != nullptr) poller.uring()->forget(*this);
  if (std::exchange(events_, 0) != 0) poller.remove(std::move(owner));
}

}  // namespace ringside::net

// Dispatches socket events from epoll or io_uring. A round is one pass over all the sockets that were ready
// at the same time.
#include "daemon/net/poller.hpp"

#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <boost/asio/post.hpp>
#include <cassert>
#include <cerrno>
#include <system_error>

#include "daemon/base/limits.hpp"

namespace ringside::net {
namespace {

constexpr std::size_t events_at_once = 256;
constexpr int rounds_at_once = 8;     // maximum consecutive polls before yielding to timers and handlers
constexpr int busy_round_events = 2;  // a round with this many events is followed by another poll at once

thread_local Poller* poller_with_uring = nullptr;

}  // namespace

boost::asio::execution_context::id Poller::id;

Poller::Poller(boost::asio::execution_context& context)
    : boost::asio::execution_context::service(context),
      epoll_(::epoll_create1(EPOLL_CLOEXEC)),
      asio_descriptor_(static_cast<boost::asio::io_context&>(context).get_executor()) {
  if (epoll_ < 0) throw std::system_error(errno, std::system_category(), "epoll_create1");
  asio_descriptor_.assign(epoll_);
}

void Poller::shutdown() {
  if (uring_) use(nullptr);
  asio_descriptor_.release();
  ::close(std::exchange(epoll_, -1));
  work_.reset();
  closed_in_round_.clear();
}

void Poller::use(std::unique_ptr<Uring> uring) {
  uring_ = std::move(uring);
  poller_with_uring = uring_ ? this : nullptr;
  if (!uring_) return;
  uring_->enable();
  asio_descriptor_.release();
}

int Poller::wait_for_asio(int epoll, epoll_event* events, int capacity, int timeout_ms) {
  Poller* const poller = poller_with_uring;
  if (poller == nullptr) return ::epoll_wait(epoll, events, capacity, timeout_ms);
  assert(poller->asio_descriptor_.get_executor().running_in_this_thread());
  const auto [asio_has_events, sockets_have_events] =
      poller->uring_->wait({epoll, poller->epoll_}, timeout_ms);
  if (sockets_have_events || poller->uring_->has_ready_inbox()) poller->post_round(sockets_have_events);
  return asio_has_events ? ::epoll_wait(epoll, events, capacity, 0) : 0;
}

[[gnu::flatten]] void Poller::arm() {
  if (watched_count_ == 0 || !asio_descriptor_.is_open() || std::exchange(armed_, true)) return;
  asio_descriptor_.async_wait(Descriptor::wait_read, [this](boost::system::error_code error) {
    armed_ = false;
    // Under load, new events have arrived by the time the previous ones are handled. Polling again at once
    // saves the two system calls and the lock of a wait through Asio.
    for (int rounds = 0; !error && rounds < rounds_at_once; ++rounds)
      if (poll_round() < busy_round_events) break;
    arm();
  });
}

int Poller::poll_round() {
  std::array<epoll_event, events_at_once> events;
  const int count = ::epoll_wait(epoll_, events.data(), static_cast<int>(events.size()), 0);
  run_round({events.data(), static_cast<std::size_t>(std::max(count, 0))});
  return count;
}

// Posts run_round() unless it is already posted. Skipping is safe, because the next wait reports any epoll
// events that have not been fetched.
void Poller::post_round(bool with_epoll) {
  if (std::exchange(round_posted_, true)) return;
  boost::asio::post(asio_descriptor_.get_executor(), [this, with_epoll] {
    round_posted_ = false;
    if (with_epoll)
      poll_round();
    else
      run_round({});
  });
}

void Poller::run_round(std::span<const epoll_event> events) {
  dispatching_ = true;
  for (const epoll_event& event : events)
    static_cast<WatchedSocket*>(event.data.ptr)->on_polled(event.events);
  if (uring_)
    while (Uring::Inbox* inbox = uring_->next()) static_cast<WatchedSocket*>(inbox)->on_received();
  dispatching_ = false;
  closed_in_round_.clear();
  if (after_round_) after_round_();
}

boost::system::error_code WatchedSocket::watch() {
  Uring* const uring = poller.uring();
  if (uring != nullptr) uring->receive(socket_, *this);
  if (epoll_control(EPOLL_CTL_ADD, wanted_events()) != 0) {
    const boost::system::error_code refused(errno, boost::system::system_category());
    if (uring != nullptr) {
      uring->forget(*this);
      keep();
    }
    return refused;
  }
  events_ = wanted_events();
  if (++poller.watched_count_ == 1) poller.work_.emplace(poller.asio_descriptor_.get_executor());
  poller.arm();
  return {};
}

// EPOLL_CTL_MOD and EPOLL_CTL_DEL cannot fail for a registered socket, because the kernel allocates nothing.
int WatchedSocket::epoll_control(int operation, std::uint32_t events) {
  epoll_event event{events, {.ptr = this}};
  return ::epoll_ctl(poller.epoll_, operation, socket_, &event);
}

// EPOLLRDHUP is always set, because io_uring's multishot receive can miss an EOF that follows the last bytes.
std::uint32_t WatchedSocket::wanted_events() const {
  std::uint32_t events = EPOLLRDHUP | EPOLLET;
  if (!receiving() && !ended) events |= EPOLLIN;
  if (has_send_blocked_) events |= EPOLLOUT;
  return events;
}

void WatchedSocket::update_events() {
  if (events_ != 0 && events_ != wanted_events()) epoll_control(EPOLL_CTL_MOD, events_ = wanted_events());
}

void WatchedSocket::await_writable() {
  has_send_blocked_ = true;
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

ssize_t WatchedSocket::receive(char* to, std::size_t capacity) {
#ifdef __SANITIZE_THREAD__
  // ThreadSanitizer cannot see io_uring. This empty read tells it that the peer's send precedes the receive.
  [[maybe_unused]] const auto nothing = ::read(socket_, to, 0);
#endif
  std::size_t count = bytes().copy(to, capacity);
  consume(count);
  if (count < capacity && may_splice()) {
    const ssize_t more = ::recv(socket_, to + count, capacity - count, MSG_DONTWAIT);
    if (more <= 0 && count == 0) return more;
    if (more > 0) {
      count += static_cast<std::size_t>(more);
      count_read(count < capacity && count <= limits::uring_message_bytes);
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
  if (events_ != 0) epoll_control(EPOLL_CTL_DEL, 0);
  unwatch(std::move(owner));
  socket_ = -1;
  return std::string(bytes());
}

void WatchedSocket::unwatch(std::shared_ptr<void> owner) {
  if (poller.uring() != nullptr) poller.uring()->forget(*this);
  if (std::exchange(events_, 0) == 0) return;
  if (poller.dispatching_) poller.closed_in_round_.push_back(std::move(owner));
  if (--poller.watched_count_ > 0) return;
  poller.work_.reset();  // no socket is left, so io_context::run() may return
  if (poller.asio_descriptor_.is_open()) poller.asio_descriptor_.cancel();
}

}  // namespace ringside::net

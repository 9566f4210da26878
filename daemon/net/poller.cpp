#include "daemon/net/poller.hpp"

#include <sys/epoll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <boost/asio/post.hpp>
#include <cassert>
#include <system_error>
#include <utility>

namespace ringside::net {
namespace {

constexpr std::size_t events_at_once = 256;
constexpr int rounds_at_once = 8;  // then timers and posted handlers run
constexpr int busy_round = 2;      // in events; after fewer, an immediate poll would rarely find more

thread_local Poller* poller_with_uring = nullptr;

}  // namespace

boost::asio::execution_context::id Poller::id;

Poller::Poller(boost::asio::execution_context& context)
    : boost::asio::execution_context::service(context),
      epoll_(::epoll_create1(EPOLL_CLOEXEC)),
      in_asio_(static_cast<boost::asio::io_context&>(context).get_executor()) {
  if (epoll_ < 0) throw std::system_error(errno, std::system_category(), "epoll_create1");
  in_asio_.assign(epoll_);
}

void Poller::shutdown() {
  if (uring_) use(nullptr);
  in_asio_.release();
  ::close(std::exchange(epoll_, -1));
  work_.reset();
  removed_.clear();
}

void Poller::use(std::unique_ptr<Uring> uring) {
  uring_ = std::move(uring);
  poller_with_uring = uring_ ? this : nullptr;
  if (!uring_) return;
  uring_->enable();
  in_asio_.release();
}

int Poller::wait_for_asio(int epoll, epoll_event* events, int room, int timeout_ms) {
  Poller* const poller = poller_with_uring;
  if (poller == nullptr) return ::epoll_wait(epoll, events, room, timeout_ms);
  assert(poller->in_asio_.get_executor().running_in_this_thread());
  const auto [asio_has_events, sockets_have_events] =
      poller->uring_->wait({epoll, poller->epoll_}, timeout_ms);
  if (sockets_have_events || poller->uring_->has_news()) poller->post_round(sockets_have_events);
  return asio_has_events ? ::epoll_wait(epoll, events, room, 0) : 0;
}

boost::system::error_code Poller::add(WatchedSocket& socket, std::uint32_t events) {
  epoll_event event{events, {.ptr = &socket}};
  if (::epoll_ctl(epoll_, EPOLL_CTL_ADD, socket.descriptor(), &event) != 0)
    return {errno, boost::system::system_category()};
  if (++watched_ == 1) work_.emplace(in_asio_.get_executor());
  arm();
  return {};
}

// Cannot fail for a socket that has been added: the kernel allocates nothing.
void Poller::change(WatchedSocket& socket, std::uint32_t events) {
  epoll_event event{events, {.ptr = &socket}};
  ::epoll_ctl(epoll_, events == 0 ? EPOLL_CTL_DEL : EPOLL_CTL_MOD, socket.descriptor(), &event);
}

void Poller::remove(std::shared_ptr<void> owner) {
  if (dispatching_) removed_.push_back(std::move(owner));
  if (--watched_ > 0) return;
  work_.reset();  // nothing to wait for: an io_context may run out of work
  if (in_asio_.is_open()) in_asio_.cancel();
}

void Poller::arm() {
  if (watched_ == 0 || !in_asio_.is_open() || std::exchange(armed_, true)) return;
  in_asio_.async_wait(Descriptor::wait_read, [this](boost::system::error_code error) {
    armed_ = false;
    if (!error) dispatch();
    arm();
  });
}

// Under load, new events have arrived by the time the previous ones are handled. Polling again at once
// bypasses Asio, which costs two system calls and a lock.
void Poller::dispatch() {
  int rounds = 0;
  while (poll_round() >= busy_round && ++rounds < rounds_at_once) {
  }
}

int Poller::poll_round() {
  std::array<epoll_event, events_at_once> events;
  const int count = ::epoll_wait(epoll_, events.data(), static_cast<int>(events.size()), 0);
  run_round({events.data(), static_cast<std::size_t>(std::max(count, 0))});
  return count;
}

// Events of epoll that this round leaves out are reported again by the next wait.
void Poller::post_round(bool with_epoll) {
  if (std::exchange(round_posted_, true)) return;
  boost::asio::post(in_asio_.get_executor(), [this, with_epoll] {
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
  removed_.clear();
  if (after_round_) after_round_();
}

}  // namespace ringside::net

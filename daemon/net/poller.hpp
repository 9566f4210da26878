// Tells the streams of one thread that their sockets have become readable or writable.
//
// One epoll descriptor holds them all, edge-triggered, and is itself the only one that Asio watches for them.
// So a socket is registered once in its life, a read that takes what there is is not followed by another one
// that finds nothing, and a turn of the loop costs a fixed number of system calls however many sockets are
// ready. One for each io_context, made when the first stream asks for it.
//
// With a Uring, short messages arrive through that instead (see WatchedSocket), and it watches the epoll descriptor
// in place of Asio.
#pragma once

#include <boost/asio/execution_context.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/posix/basic_stream_descriptor.hpp>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "daemon/net/pipe.hpp"
#include "daemon/net/watched_socket.hpp"

struct epoll_event;

namespace ringside::net {

class Poller final : public boost::asio::execution_context::service {
 public:
  using key_type = Poller;
  static boost::asio::execution_context::id id;
  explicit Poller(boost::asio::execution_context&);
  static Poller& of(boost::asio::io_context& io) { return boost::asio::use_service<Poller>(io); }

  // From now on the thread sleeps in `uring`, and sockets use it. nullptr ends that, before the thread ends; the open
  // sockets can only be closed then. On the thread that runs the context, which must run no other one meanwhile.
  void use(std::unique_ptr<Uring>);
  [[nodiscard]] Uring* uring() const { return uring_.get(); }
  // Asio calls this in place of epoll_wait(2).
  static int wait_for_asio(int epoll, epoll_event* events, int room, int timeout_ms);

  // Called when all streams that were ready together have had their turn, before the loop waits again. One at
  // a time.
  void after_each_round(std::function<void()> call) { after_round_ = std::move(call); }
  [[nodiscard]] bool in_round() const { return dispatching_; }
  // For all streams of the thread: empty but while bytes are being passed on.
  [[nodiscard]] Pipe& pipe() { return pipe_; }
  // An empty buffer for the next stream that reads. It is still in the processor's cache, and idle connections need none.
  [[nodiscard]] std::vector<char>& spare_buffer() { return spare_buffer_; }

 private:
  friend class WatchedSocket;
  [[nodiscard]] boost::system::error_code add(WatchedSocket&, std::uint32_t events);
  void change(WatchedSocket&, std::uint32_t events);  // 0: epoll forgets it
  void remove(std::shared_ptr<void> owner);

  void shutdown() override;
  void arm();
  void dispatch();
  int poll_round();  // how many events there were
  void post_round(bool with_epoll);
  void run_round(std::span<const epoll_event>);

  using Executor = boost::asio::io_context::executor_type;
  using Descriptor = boost::asio::posix::basic_stream_descriptor<Executor>;
  int epoll_;
  Descriptor in_asio_;                                              // epoll_, unless a Uring watches it
  std::optional<boost::asio::executor_work_guard<Executor>> work_;  // while sockets are watched
  std::size_t watched_ = 0;
  std::unique_ptr<Uring> uring_;
  bool armed_ = false, round_posted_ = false;
  bool dispatching_ = false;
  std::vector<std::shared_ptr<void>> removed_;
  std::function<void()> after_round_;
  Pipe pipe_;
  std::vector<char> spare_buffer_;
};

}  // namespace ringside::net

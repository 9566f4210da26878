// Tells the streams of one thread that their sockets have become readable or writable.
//
// One edge-triggered epoll descriptor holds all the sockets, and Asio watches only that descriptor. So a
// socket is registered only once, a read that drains it is not followed by an empty read, and an iteration of
// the loop costs a fixed number of system calls however many sockets are ready. Each io_context has one
// Poller, created when the first stream needs it.
//
// With a Uring, short messages arrive through that instead (see WatchedSocket), and it watches the epoll
// descriptor in place of Asio.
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

  // Makes the thread sleep in `uring` and its sockets use it. Pass nullptr before the thread ends; open
  // sockets can then only be closed. Call it on the context's thread, which must run no other context.
  void use(std::unique_ptr<Uring>);
  [[nodiscard]] Uring* uring() const { return uring_.get(); }
  // Asio calls this in place of epoll_wait(2).
  static int wait_for_asio(int epoll, epoll_event* events, int room, int timeout_ms);

  // Sets the callback that runs after all streams that were ready together have been served, before the loop
  // waits again. There is only one such callback.
  void after_each_round(std::function<void()> call) { after_round_ = std::move(call); }
  [[nodiscard]] bool in_round() const { return dispatching_; }
  // Shared by all streams of the thread. It is empty except while bytes are being spliced.
  [[nodiscard]] Pipe& pipe() { return pipe_; }
  // An empty buffer for the next stream that reads. It is still in the CPU cache; idle connections need none.
  [[nodiscard]] std::vector<char>& spare_buffer() { return spare_buffer_; }

 private:
  friend class WatchedSocket;
  [[nodiscard]] boost::system::error_code add(WatchedSocket&, std::uint32_t events);
  void change(WatchedSocket&, std::uint32_t events);  // 0: removes it from epoll
  void remove(std::shared_ptr<void> owner);

  void shutdown() override;
  void arm();
  void dispatch();
  int poll_round();  // returns the number of events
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

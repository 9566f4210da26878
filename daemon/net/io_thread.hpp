// One io_context on one named thread. Its handlers never run on another thread, so they need no locks. Other
// threads reach it only by post().
#pragma once

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <memory>
#include <string>
#include <thread>

#include "daemon/net/uring.hpp"

namespace ringside::net {

// Runs the context until it is stopped or has no work. A handler's exception is a bug: it is logged and
// the process aborts (a sidecar restarts in milliseconds; going on with broken state would be worse).
void run_until_stopped(boost::asio::io_context&, const char* thread_name);

class IoThread {
 public:
  explicit IoThread(std::string name) : name_(std::move(name)), work_(context_.get_executor()) {}
  ~IoThread() { stop_and_join(); }

  void start(std::unique_ptr<Uring> = nullptr);  // without a Uring, the thread's sockets use only epoll
  void stop_and_join();                          // pending handlers are dropped
  [[nodiscard]] boost::asio::io_context& context() { return context_; }

 private:
  std::string name_;
  boost::asio::io_context context_{1};
  boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work_;
  std::thread thread_;
};

}  // namespace ringside::net

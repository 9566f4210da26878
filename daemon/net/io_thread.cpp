#include "daemon/net/io_thread.hpp"

#include <pthread.h>

#include <cstdlib>
#include <exception>

#include "daemon/net/poller.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::net {

void run_until_stopped(boost::asio::io_context& context, const char* thread_name) {
  ::pthread_setname_np(::pthread_self(), thread_name);  // Linux allows at most 15 characters
  try {
    context.run();
  } catch (const std::exception& error) {
    obs::log(obs::Level::error, "unexpected_exception", {{"thread", thread_name}, {"cause", error.what()}});
    obs::stop_log();
    std::abort();
  }
}

void IoThread::start(std::unique_ptr<Uring> uring) {
  thread_ = std::thread([this, uring = std::move(uring)]() mutable {
    Poller::of(context_).use(std::move(uring));
    run_until_stopped(context_, name_.c_str());
    Poller::of(context_).use(nullptr);
  });
}

void IoThread::stop_and_join() {
  context_.stop();
  if (thread_.joinable()) thread_.join();
}

}  // namespace ringside::net

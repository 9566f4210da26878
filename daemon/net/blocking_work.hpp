// Runs work that may block, such as a write to a slow disk or a read from a pipe, off the thread of an
// io_context. Jobs run one at a time, in the order of submission. A job starts after the result of the
// previous one has been handled, so it sees that job's changes.
#pragma once

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/thread_pool.hpp>
#include <deque>
#include <functional>
#include <memory>
#include <utility>

namespace ringside::net {

class BlockingWork {
 public:
  explicit BlockingWork(boost::asio::io_context& io) : io_(io) {}
  // Waits for the running job. Its result and the queued jobs are dropped.
  ~BlockingWork() { thread_.join(); }

  // `input()` is called on the io_context's thread when the job starts, possibly at once. `work` receives
  // the result of `input()` on another thread. `done` receives the result of `work` on the io_context's
  // thread. All three must be copyable.
  template <class Input, class Work, class Done>
  void run(Input input, Work work, Done done) {
    waiting_.push_back([this, input = std::move(input), work = std::move(work), done = std::move(done)] {
      const auto work_guard = boost::asio::make_work_guard(io_);
      boost::asio::post(thread_, [this, work_guard, work, done, job_input = input()]() mutable {
        auto result = std::make_shared<decltype(work(std::move(job_input)))>(work(std::move(job_input)));
        boost::asio::post(io_, [this, done, result, alive = std::weak_ptr(alive_)] {
          if (alive.expired()) return;
          done(std::move(*result));
          waiting_.pop_front();
          start_next_job();
        });
      });
    });
    if (waiting_.size() == 1) start_next_job();
  }

 private:
  void start_next_job() {
    if (!waiting_.empty()) waiting_.front()();
  }

  boost::asio::io_context& io_;
  std::deque<std::function<void()>> waiting_;                     // the first job is running, the rest wait
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>();  // a posted result may outlive this object
  boost::asio::thread_pool thread_{1};
};

}  // namespace ringside::net

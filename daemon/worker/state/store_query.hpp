// Runs a query on a store thread, and delivers the result back on the worker's thread.
#pragma once

#include <boost/asio/post.hpp>

#include "daemon/key_service/store_threads.hpp"
#include "daemon/worker/exchange/context.hpp"

namespace ringside::worker {

class StoreQuery {
 public:
  StoreQuery(Context& context, std::function<void(api::Problem)> on_failure)
      : context_(context), on_failure_(std::move(on_failure)) {}

  // Calls `ask` with the store::Store of the key's server, or of server 0 if the key is empty. `ask` may
  // outlive this object. On success, `then` gets the value that `ask` returned. Calling run() again cancels
  // the earlier query.
  void run(std::string_view key, auto ask, auto then) {
    pending_ = std::make_shared<bool>();
    context_.store->query(
        std::move(ask),
        [this, then, weak = std::weak_ptr(pending_), &io = context_.io](auto result) {
          boost::asio::post(io, [this, then, weak, found = std::move(result)]() mutable {
            if (weak.expired()) return;
            found ? then(std::move(*found)) : on_failure_({api::Code::store_unreachable, found.error().text});
          });
        },
        key);
  }
  void cancel() { pending_.reset(); }

 private:
  Context& context_;
  std::function<void(api::Problem)> on_failure_;
  // A cancellation token: once it is reset, the query's result is discarded.
  std::shared_ptr<bool> pending_;
};

}  // namespace ringside::worker

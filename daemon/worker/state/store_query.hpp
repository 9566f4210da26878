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

  // Calls `read_store` with the store::Store of the key's server, or of server 0 if the key is empty.
  // `read_store` may outlive this object. On success, `on_result` gets the value that `read_store` returned.
  // Calling run() again cancels the earlier query.
  void run(std::string_view key, auto read_store, auto on_result) {
    cancel_token_ = std::make_shared<bool>();
    context_.store->query(
        std::move(read_store),
        [this, on_result, weak = std::weak_ptr(cancel_token_), &io = context_.io](auto result) {
          boost::asio::post(io, [this, on_result, weak, found = std::move(result)]() mutable {
            if (weak.expired()) return;
            found ? on_result(std::move(*found))
                  : on_failure_({api::Code::store_unreachable, found.error().text});
          });
        },
        key);
  }
  void cancel() { cancel_token_.reset(); }

 private:
  Context& context_;
  std::function<void(api::Problem)> on_failure_;
  // A cancellation token: once it is reset, the query's result is discarded.
  std::shared_ptr<bool> cancel_token_;
};

}  // namespace ringside::worker

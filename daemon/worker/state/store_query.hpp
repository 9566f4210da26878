// Runs a query on a store thread, and delivers the result back on the worker's thread.
#pragma once

#include <any>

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
  template <class Read>
  void run(std::string_view key, Read read_store, auto on_result,
           keys::QueryKind kind = keys::QueryKind::background) {
    using Value = typename std::invoke_result_t<Read, store::Store&>::value_type;
    start(
        key, kind,
        [read_store = std::move(read_store)](store::Store& store, std::any& value) -> store::Answer<void> {
          auto found = read_store(store);
          if (!found) return std::move(found).error();
          value = std::move(*found);
          return {};
        },
        [on_result = std::move(on_result)](std::any& value) {
          on_result(std::move(*std::any_cast<Value>(&value)));
        });
  }
  void cancel() { cancel_token_.reset(); }

 private:
  // The value's type is erased, because compiling the round trip between the threads for each type slows down the
  // build noticeably.
  void start(std::string_view key, keys::QueryKind,
             std::function<store::Answer<void>(store::Store&, std::any&)> read_store,
             std::function<void(std::any&)> on_value);

  Context& context_;
  std::function<void(api::Problem)> on_failure_;
  // A cancellation token: once it is reset, the query is skipped, or its result is discarded.
  std::shared_ptr<bool> cancel_token_;
};

}  // namespace ringside::worker

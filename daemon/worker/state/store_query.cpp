#include "daemon/worker/state/store_query.hpp"

#include <boost/asio/post.hpp>

namespace ringside::worker {

void StoreQuery::start(std::string_view key, keys::QueryKind kind,
                       std::function<store::Answer<void>(store::Store&, std::any&)> read_store,
                       std::function<void(std::any&)> on_value) {
  cancel_token_ = std::make_shared<bool>();
  const auto value = std::make_shared<std::any>();
  context_.store->query(
      [read_store = std::move(read_store), value](store::Store& store) { return read_store(store, *value); },
      [this, on_value = std::move(on_value), value, weak = std::weak_ptr(cancel_token_),
       &io = context_.io](store::Answer<void> result) {
        boost::asio::post(io, [this, on_value, value, weak, outcome = std::move(result)] {
          if (weak.expired()) return;
          outcome ? on_value(*value) : on_failure_({api::Code::store_unreachable, outcome.error().text});
        });
      },
      key, kind);
}

}  // namespace ringside::worker

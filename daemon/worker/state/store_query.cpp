#include "daemon/worker/state/store_query.hpp"

namespace ringside::worker {

void StoreQuery::start(std::string_view key, keys::QueryKind kind,
                       std::function<store::Answer<void>(store::Store&, std::any&)> read_store,
                       std::function<void(std::any&)> on_value) {
  cancel_token_ = std::make_shared<bool>();
  const auto value = std::make_shared<std::any>();
  const std::weak_ptr<bool> weak = cancel_token_;
  context_.store->query(
      [read_store = std::move(read_store), value, weak](store::Store& store) {
        return weak.expired() ? store::Answer<void>() : read_store(store, *value);
      },
      [this, on_value = std::move(on_value), value, weak,
       &batch = context_.batch](store::Answer<void> result) {
        batch.post([this, on_value, value, weak, outcome = std::move(result)] {
          if (weak.expired()) return;
          if (outcome) return on_value(*value);
          const store::Failure& failure = outcome.error();
          on_failure_(
              {failure.is_overload ? api::Code::overloaded : api::Code::store_unreachable, failure.text});
        });
      },
      key, kind);
}

}  // namespace ringside::worker

#include "daemon/worker/request/detached_requests.hpp"

#include <utility>
#include <vector>

namespace ringside::worker {

// Each request calls ended() while it is destroyed.
DetachedRequests::~DetachedRequests() {
  std::exchange(all_, {}).clear();
}

void DetachedRequests::take(std::unique_ptr<HttpExchange> exchange) {
  all_.emplace(exchange.get(), std::move(exchange));
}

void DetachedRequests::ended(HttpExchange& exchange) {
  auto found = all_.extract(&exchange);
  if (!found) return;
  context_.batch.delete_later(std::move(found.mapped()), nullptr);
  if (idle()) on_idle_();
}

void DetachedRequests::cut(Cut what) {
  std::vector<HttpExchange*> open;
  for (const auto& entry : all_) open.push_back(entry.first);
  for (HttpExchange* exchange : open) exchange->cut(what);
}

}  // namespace ringside::worker

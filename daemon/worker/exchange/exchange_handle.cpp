#include "daemon/worker/exchange/exchange_handle.hpp"

#include <utility>

namespace ringside::worker {

ExchangeHandle::ExchangeHandle(Context& context, Downstream& downstream)
    : context_(context), downstream_(downstream), exchange_(std::make_unique<HttpExchange>(context, *this)) {}

void ExchangeHandle::leave() {
  if (!exchange_ || !exchange_->outlive_client(*context_.detached)) return;
  context_.detached->take(std::exchange(exchange_, std::make_unique<HttpExchange>(context_, *this)));
}

void ExchangeHandle::send_body(std::string_view& rest) {
  while (!rest.empty()) {
    const std::string_view piece = rest.substr(0, exchange_->body_room());
    if (piece.empty()) return;
    rest.remove_prefix(piece.size());
    exchange_->body(piece);
  }
  if (exchange_->active()) exchange_->body_end({});
}

void DetachedRequests::ended(HttpExchange& exchange) {
  auto found = exchanges_.take(exchange);
  if (!found) return;
  context_.batch.delete_later(std::move(found), nullptr);
  if (idle()) on_idle_();
}

void DetachedRequests::cut(Cut what) {
  for (HttpExchange* exchange : exchanges_.snapshot()) exchange->cut(what);
}

}  // namespace ringside::worker

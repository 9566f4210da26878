#include "daemon/worker/request/exchange_handle.hpp"

#include <utility>

#include "daemon/worker/request/detached_requests.hpp"

namespace ringside::worker {

ExchangeHandle::ExchangeHandle(Context& context, Downstream& downstream)
    : context_(context), downstream_(downstream), exchange_(std::make_unique<HttpExchange>(context, *this)) {}

void ExchangeHandle::leave() {
  if (!exchange_->outlive_client(*context_.detached)) return;
  context_.detached->take(std::exchange(exchange_, std::make_unique<HttpExchange>(context_, *this)));
}

}  // namespace ringside::worker

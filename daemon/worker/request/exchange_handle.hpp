// Owns the HttpExchange of a Downstream, for one request after the other.
//
// A request that the app is running in its key's turn does not end when its client leaves, or has no time left: the next
// request of the key would run beside it, and its change would be lost. The handle then gives that exchange to
// DetachedRequests, and holds an idle one instead.
#pragma once

#include <memory>

#include "daemon/worker/request/http_exchange.hpp"

namespace ringside::worker {

class ExchangeHandle {
 public:
  ExchangeHandle(Context&, Downstream&);
  ExchangeHandle(const ExchangeHandle&) = delete;
  ExchangeHandle& operator=(const ExchangeHandle&) = delete;

  HttpExchange* operator->() const { return exchange_.get(); }  // never null
  void leave();  // the Downstream wants no response, and gets no more calls for this request

  [[nodiscard]] Downstream& downstream() const { return downstream_; }

 private:
  Context& context_;
  Downstream& downstream_;
  std::unique_ptr<HttpExchange> exchange_;
};

}  // namespace ringside::worker

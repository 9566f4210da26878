// Owns the HttpExchange of a Downstream, which is reused for consecutive requests.
//
// A request that the app is running in its key's turn does not end when its client leaves or times out.
// Otherwise the key's next request would run concurrently with it, and its change would be lost. The handle
// passes such an exchange to DetachedRequests and replaces it with an idle one.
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

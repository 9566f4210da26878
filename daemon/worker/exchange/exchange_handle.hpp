// The classes that own an HttpExchange: ExchangeHandle and DetachedRequests.
//
// A request that the app is running in its key's turn (the exclusive right to handle a request for the key)
// does not end when its client disconnects or times out. Otherwise the key's next request would run
// concurrently with it, and its state change would be lost. The handle passes the exchange to
// DetachedRequests instead, and replaces it with an idle one.
#pragma once

#include "daemon/net/owned.hpp"
#include "daemon/worker/exchange/http_exchange.hpp"

namespace ringside::worker {

// Owns the HttpExchange (one request and its response) of a Downstream (the request's sender). The exchange
// is reused for consecutive requests.
class ExchangeHandle {
 public:
  ExchangeHandle(Context&, Downstream&);
  ExchangeHandle(const ExchangeHandle&) = delete;
  ExchangeHandle& operator=(const ExchangeHandle&) = delete;

  HttpExchange* operator->() const { return exchange_.get(); }  // never null, except after shed()
  // Frees the idle exchange while the connection is used for something long-lived, such as a socket. Call
  // restore() before using the handle again.
  void shed() { context_.batch.delete_later(std::move(exchange_), nullptr); }
  // Creates a new exchange if shed() has freed the last one.
  void restore() {
    if (!exchange_) exchange_ = std::make_unique<HttpExchange>(context_, *this);
  }
  void leave();  // abandons the request; the Downstream gets no more calls for it
  // Sends a body that is already in memory. Removes as much from `rest` as the exchange accepts, and ends the
  // body once `rest` is empty. Call this function again from Downstream::more_body().
  void send_body(std::string_view& rest);

  [[nodiscard]] Downstream& downstream() const { return downstream_; }

 private:
  Context& context_;
  Downstream& downstream_;
  std::unique_ptr<HttpExchange> exchange_;
};

// Owns the requests that keep running after their client has gone. The app's response is committed, but its
// body isn't read because there is nobody to send it to. These requests still count towards
// forward.in_flight.
class DetachedRequests final : public Downstream {
 public:
  // `on_idle` is called when the last request has ended.
  DetachedRequests(Context& context, std::function<void()> on_idle)
      : context_(context), on_idle_(std::move(on_idle)) {}
  ~DetachedRequests() { std::exchange(exchanges_, {}); }  // clear exchanges_ first: exchanges call ended()

  // Takes ownership of an exchange whose client has gone.
  void take(std::unique_ptr<HttpExchange> exchange) { exchanges_.add(std::move(exchange)); }
  void ended(HttpExchange&);  // destroys the exchange at the end of the event loop's iteration
  // Aborts the requests that the Cut selects: all of them, those at the app, or those stuck on a hung app.
  void cut(Cut);
  [[nodiscard]] bool idle() const { return exchanges_.empty(); }

 private:
  Context& context_;
  std::function<void()> on_idle_;
  net::Owned<HttpExchange> exchanges_;
};

}  // namespace ringside::worker

// Requests that continue without their client until their key's turn ends (exchange_handle.hpp). The app's
// response is committed, but has no recipient, so its body is not read. These requests still count towards
// forward.in_flight.
#pragma once

#include <functional>
#include <memory>
#include <unordered_map>
#include <utility>

#include "daemon/worker/context.hpp"
#include "daemon/worker/request/http_exchange.hpp"

namespace ringside::worker {

class DetachedRequests final : public Downstream {
 public:
  // `on_idle` is called when the last request has ended.
  DetachedRequests(Context& context, std::function<void()> on_idle)
      : context_(context), on_idle_(std::move(on_idle)) {}
  ~DetachedRequests();

  void take(std::unique_ptr<HttpExchange>);
  void ended(HttpExchange&);  // destroys it at the end of the event loop's iteration
  void cut(Cut);
  [[nodiscard]] bool idle() const { return all_.empty(); }

  void send_continue() override {}
  void send_interim(const http::ResponseHead&) override {}
  void send_reply(const http::ResponseHead&, bool) override {}
  void send_reply_body(std::string_view) override {}
  void send_reply_end(const http::Trailers&) override {}
  void abort_reply() override {}
  [[nodiscard]] std::size_t reply_backlog() const override { return 0; }
  void more_body() override {}

 private:
  Context& context_;
  std::function<void()> on_idle_;
  std::unordered_map<HttpExchange*, std::unique_ptr<HttpExchange>> all_;
};

}  // namespace ringside::worker

// Requests that go on without their client until the end of their key's turn (exchange_handle.hpp). What the app answers is
// stored. Nobody gets the response, so its body is not read. They still count in forward.in_flight.
#pragma once

#include <memory>
#include <unordered_map>

#include "daemon/worker/context.hpp"
#include "daemon/worker/request/http_exchange.hpp"

namespace ringside::worker {

class DetachedRequests final : public Downstream {
 public:
  explicit DetachedRequests(Context& context) : context_(context) {}
  ~DetachedRequests();

  void take(std::unique_ptr<HttpExchange>);
  void ended(HttpExchange&);  // it is destroyed at the end of the event loop's iteration
  void cut(Cut);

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
  std::unordered_map<HttpExchange*, std::unique_ptr<HttpExchange>> all_;
};

}  // namespace ringside::worker

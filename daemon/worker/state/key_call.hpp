// A request that the key's owner answers without the app. It replaces the app as the Upstream, so it is
// routed like any other request.
#pragma once

#include <cstddef>
#include <string>

#include "daemon/worker/request/http_exchange.hpp"

namespace ringside::worker {

class KeyCall : public Upstream {
 public:
  ~KeyCall() override = default;

  // `end`: the request has no body.
  virtual void start(const IncomingRequest&, bool end) = 0;

  [[nodiscard]] std::size_t body_backlog() const override { return 0; }
  [[nodiscard]] bool sent() const override { return true; }
  void more_reply() override;

 protected:
  KeyCall(Context& context, HttpExchange& exchange) : context_(context), attempt_(exchange.attempt()) {}

  void begin() {
    attach(attempt_);
    replying_ = false;
  }
  [[nodiscard]] bool is_active() const { return exchange() != nullptr; }
  [[nodiscard]] bool is_replying() const { return replying_; }
  // Sends the response and ends the call. `head` has all fields except the framing.
  void reply(http::ResponseHead head, std::string body);
  void refuse(api::Problem);

  Context& context_;

 private:
  Attempt& attempt_;  // of the request that owns this call
  bool replying_ = false;
  std::string reply_;
  std::size_t sent_ = 0;
};

}  // namespace ringside::worker

// A request for a key that is answered at the node that owns the key, without the app: it takes the app's place, as an
// Upstream. So it finds its way like any request.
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
  // The last thing that a call does. `head` has all fields but the framing.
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

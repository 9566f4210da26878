// Serves the internal call with which members exchange the permits of limited queues (proto/spec/queue-permits.md).
#pragma once

#include "daemon/worker/state/key_call.hpp"

namespace ringside::messages {

inline constexpr std::string_view permits_path = "/v1/deliveries/permits";  // POST a PermitBatch to a member

class PermitCall final : public worker::KeyCall {
 public:
  explicit PermitCall(worker::HttpExchange& owner) : worker::KeyCall(owner) {}

  void start(const worker::IncomingRequest&, bool end) override;
  void send_end(const http::Trailers&) override;  // the whole body has arrived
  void cancel() override {}
};

}  // namespace ringside::messages

// Helpers of the control thread that build TChannel calls to other members and reject incoming calls.
#pragma once

#include <string>
#include <string_view>
#include <utility>

#include "daemon/net/incoming_call.hpp"
#include "proto/ringpop/codec.hpp"

namespace ringside::control {

// Builds a TChannel call. `encoding` and `caller` become the transport headers `as` and `cn`.
inline tchannel::CallRequest make_call(std::string_view service, std::string_view endpoint,
                                       const char* encoding, std::string_view caller, std::string head,
                                       std::string body) {
  return {.tracing = {},
          .service = std::string(service),
          .headers = {{"as", encoding}, {"cn", std::string(caller)}},
          .arg1 = std::string(endpoint),
          .arg2 = std::move(head),
          .arg3 = std::move(body)};
}

inline tchannel::CallRequest json_call(std::string_view service, std::string_view endpoint,
                                       std::string body) {
  return make_call(service, endpoint, "json", "ringside", "{}", std::move(body));
}

// Responds with code 1 and {"type":"...","message":"..."}, as Ringpop does (proto/spec/ringpop.md, B).
inline void reject(const net::CallResponder& responder, std::string_view type, const std::string& message) {
  responder.answer(1, ringpop::encode(ringpop::Response(ringpop::Rejection{std::string(type), message})));
}

}  // namespace ringside::control

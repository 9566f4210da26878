// A fully received TChannel call and its responder, which hides the thread that owns the connection.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "daemon/base/time.hpp"
#include "proto/tchannel/message.hpp"

namespace ringside::net {

// The service name for calls that only ringsides make to each other, as opposed to Ringpop's service.
inline constexpr std::string_view ringside_service = "ringside";

// A lane is one of the two output queues of a connection. App frames are sent after gossip, in chunks, so
// that no large body delays a ping.
enum class Lane : std::uint8_t { gossip, app };

// The response to a call.
struct CallAnswer {
  std::uint8_t code = 0;  // 0: ok; else application error
  std::string arg2;
  std::string arg3;
  Lane lane = Lane::gossip;
};
using CallOutcome = std::variant<CallAnswer, tchannel::Error>;

// Responds to one incoming call, at most once. No effect if the caller has gone, cancelled or timed out.
class CallResponder {
 public:
  using Send = std::function<void(CallOutcome)>;
  explicit CallResponder(Send send) : send_(std::move(send)) {}
  void answer(std::uint8_t code, std::string arg3) const {
    send_(CallAnswer{code, {}, std::move(arg3), Lane::gossip});
  }
  void answer_app(std::uint8_t code, std::string arg2, std::string arg3) const {
    send_(CallAnswer{code, std::move(arg2), std::move(arg3), Lane::app});
  }
  void fail(tchannel::ErrorCode code, std::string message) const {
    send_(tchannel::Error{code, {}, std::move(message)});
  }

 private:
  Send send_;
};

struct IncomingCall {
  tchannel::CallRequest request;
  CallResponder responder;
  std::string peer{};  // the address that the caller announced; empty if the caller does not listen
  Instant deadline{};
  bool local = false;                     // came in on listen.tchannel or from the app: not from a peer
  bool secured = false;                   // came over TLS, so the caller is authenticated
  std::vector<std::string> peer_names{};  // the names in the caller's certificate; empty without one
};

}  // namespace ringside::net

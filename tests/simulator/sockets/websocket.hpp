// A WebSocket client (RFC 6455) that shares no code with ringside. Calls block their simulated thread.
#pragma once

#include "tests/simulator/http.hpp"

namespace ringside::simulator {

class WebSocket {
 public:
  enum class Opcode : std::uint8_t { continuation, text, binary, close = 8, ping, pong };
  struct Frame {
    Opcode opcode;
    std::string payload{};  // of a close: the reason
    int code = 0;           // of a close
  };
  static constexpr int no_code = 1005, no_close_frame = 1006;

  // Returns as much of the handshake's response as has come within `max_wait`. Only 101 allows further calls.
  HttpMessage open(Endpoint, const std::string& target, const std::string& protocols, Duration max_wait);
  // A payload has less than 64 KiB. A failure shows in the next receive().
  void send(Opcode, std::string_view payload, bool is_final = true);
  void send_close(int code);
  // Nothing: the deadline has come first. The end of the connection is a close with `no_close_frame`.
  // Throws if a frame is masked, a fragment, or longer than any that the scripted app sends.
  std::optional<Frame> receive(Time deadline);

 private:
  std::optional<Frame> take_frame();

  Upgraded connection_;
};

}  // namespace ringside::simulator

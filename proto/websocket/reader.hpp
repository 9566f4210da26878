// Reads the frames that a client sends to a server, without extensions (RFC 6455 5). No I/O.
#pragma once

#include <optional>

#include "proto/websocket/frames.hpp"

namespace ringside::websocket {

// A whole message, or a control frame. The caller checks that a text or a reason is UTF-8.
struct Received {
  Opcode opcode;           // never `continuation`
  std::string data{};      // of a Close: its reason
  std::uint16_t code = 0;  // of a Close
  bool is_fault = false;   // the input is invalid, and this is the Close to send
};

class FrameReader {
 public:
  explicit FrameReader(std::size_t message_max) : message_max_(message_max) {}

  // Removes what it has read from `input`. nullopt: call again with the rest and more. Without `takes_data` it stops
  // before a frame of a message. It must not be called after a Close.
  [[nodiscard]] std::optional<Received> next(std::string_view& input, bool takes_data);
  [[nodiscard]] std::size_t bytes() const { return message_.size(); }  // of an incomplete message
  [[nodiscard]] std::size_t memory() const { return message_.empty() ? 0 : message_.capacity(); }  // of those

 private:
  struct Head {
    Opcode opcode;
    bool is_final;
    std::uint64_t length, taken = 0;  // of the payload
    std::array<char, 4> mask{};
  };

  [[nodiscard]] static std::optional<Head> take_head(std::string_view& input);
  static void take_payload(Head&, std::string_view& input, std::string& into);
  [[nodiscard]] std::string_view fault_of(unsigned char first, unsigned char second) const;

  std::size_t message_max_;
  std::optional<Head> frame_;             // the frame of a message whose payload is being read
  Opcode opcode_ = Opcode::continuation;  // of the incomplete message, if there is one
  std::string message_;
};

}  // namespace ringside::websocket

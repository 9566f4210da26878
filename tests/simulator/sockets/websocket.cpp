#include "tests/simulator/sockets/websocket.hpp"

#include <array>
#include <stdexcept>

namespace ringside::simulator {
namespace {

constexpr std::size_t final_bit = 0x80, mask_bit = 0x80, length_follows = 126;

std::string two_bytes(std::size_t number) {
  return {static_cast<char>(number >> 8), static_cast<char>(number)};
}

std::size_t big_endian(std::string_view bytes) {
  std::size_t number = 0;
  for (const char byte : bytes) number = number << 8 | static_cast<unsigned char>(byte);
  return number;
}

}  // namespace

HttpMessage WebSocket::open(Endpoint to, const std::string& target, const std::string& protocols,
                            Duration max_wait) {
  const Fields fields{{"connection", "upgrade"},
                      {"upgrade", "websocket"},
                      {"sec-websocket-protocol", protocols},
                      {"sec-websocket-version", "13"},
                      {"sec-websocket-key", "c2ltdWxhdGVkIGNsaWVudA=="}};
  connection_ = fetch_upgrade(to, {"GET", target, fields}, max_wait);
  // A client that only listens must notice a host without power too.
  connection_.socket->options = {.user_timeout = 5s, .keeps_alive = true};
  return connection_.response;
}

void WebSocket::send(Opcode opcode, std::string_view payload, bool is_final) {
  constexpr std::string_view mask = "\x9d\x21\xe4\x5b";
  std::string frame{static_cast<char>((is_final ? final_bit : 0) | static_cast<std::size_t>(opcode)),
                    static_cast<char>(mask_bit | std::min(payload.size(), length_follows))};
  if (payload.size() >= length_follows) frame += two_bytes(payload.size());
  frame += mask;
  for (std::size_t i = 0; i < payload.size(); ++i) frame += static_cast<char>(payload[i] ^ mask[i % 4]);
  send_all(*connection_.socket, frame, forever);
}

void WebSocket::send_close(int code) {
  send(Opcode::close, code == no_code ? "" : two_bytes(static_cast<std::size_t>(code)));
}

std::optional<WebSocket::Frame> WebSocket::receive(Time deadline) {
  for (std::array<char, 4096> buffer;;) {
    if (auto frame = take_frame()) return frame;
    if (!connection_.socket->await(EPOLLIN, deadline)) return std::nullopt;
    const int count = connection_.socket->receive(buffer);
    if (count <= 0) return Frame{.opcode = Opcode::close, .code = no_close_frame};
    connection_.input.append(buffer.data(), static_cast<std::size_t>(count));
  }
}

std::optional<WebSocket::Frame> WebSocket::take_frame() {
  std::string& input = connection_.input;
  if (input.size() < 2) return std::nullopt;
  const std::size_t flags = big_endian(input.substr(0, 1)), short_length = big_endian(input.substr(1, 1));
  if ((flags & 0xf0) != final_bit || short_length > length_follows)
    throw std::runtime_error("ringside has sent an unexpected WebSocket frame");
  const bool is_long = short_length == length_follows;
  const std::size_t head = is_long ? 4 : 2, length = is_long ? big_endian(input.substr(2, 2)) : short_length;
  if (input.size() < head + length) return std::nullopt;
  Frame frame{static_cast<Opcode>(flags & 0x0f), input.substr(head, length)};
  input.erase(0, head + length);
  if (frame.opcode == Opcode::close) {
    frame.code = length == 0 ? no_code : static_cast<int>(big_endian(frame.payload.substr(0, 2)));
    frame.payload.erase(0, 2);
  }
  return frame;
}

}  // namespace ringside::simulator

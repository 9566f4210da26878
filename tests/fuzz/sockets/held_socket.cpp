// The frames of a held socket: however its bytes are cut, and wherever the reader pauses, the same is received. A
// message has the frames that FrameTracker finds, and keeps the limit. A push that is read can be written again.
#include "daemon/sockets/model/output.hpp"
#include "proto/websocket/reader.hpp"
#include "tests/fuzz/targets.hpp"

namespace ringside::fuzz {
namespace {

struct SocketInput {
  static constexpr std::size_t most = 300;

  void add(std::string_view piece, bool takes_data) {
    std::string_view rest = buffer += piece;
    while (!is_closed) {
      const std::string_view before = rest;
      const auto received = reader.next(rest, takes_data);
      tracker.pass(before.substr(0, before.size() - rest.size()));
      require(reader.bytes() <= most, "an incomplete message beyond the limit");
      if (!received) break;
      is_closed = received->opcode == websocket::Opcode::close;
      require(received->data.size() <= (is_closed ? websocket::reason_bytes : most), "too much data");
      require(received->is_error || (is_closed ? tracker.closed() : tracker.open()), "an end inside a frame");
      seen += std::to_string(received->code) + websocket::frame(received->opcode, received->data);
    }
    buffer.erase(0, buffer.size() - rest.size());
    require(is_closed || !takes_data || buffer.size() < 6 + websocket::control_payload_max,
            "input that is not taken");
  }

  websocket::FrameReader reader{most};
  websocket::FrameTracker tracker;
  std::string buffer, seen;
  bool is_closed = false;
};

void check_push(std::string_view push) {
  for (sockets::SerialOutput& item :
       sockets::parse_push(push).value_or(std::vector<sockets::SerialOutput>())) {
    std::string again;
    sockets::append_output(again, {item.serial, {item.output.payload, item.output.sockets}});
    const auto read = sockets::parse_push(again);
    require(read && read->size() == 1 && read->front().output.sockets == item.output.sockets &&
                *read->front().output.payload.data == *item.output.payload.data,
            "an output that changes on its way");
  }
}

}  // namespace

void held_socket(const Input& input) {
  SocketInput whole, cut;
  whole.add(input.payload(), true);
  bool takes_data = true;
  input.for_each_piece([&](std::string_view piece) { cut.add(piece, takes_data = !takes_data); });
  cut.add({}, true);
  require_same(whole.seen, cut.seen, "cut elsewhere, the messages are others");
  check_push(input.payload());
}

const FeatureTarget held_socket_target("held_socket", held_socket);

}  // namespace ringside::fuzz

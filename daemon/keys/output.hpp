// What the owner of a key has for the sockets at one entry, and its form between members (decisions/0116). Pure.
#pragma once

#include "daemon/keys/row.hpp"

namespace ringside::keys {

using ProcessId = std::uint64_t;  // random. In decimal it is Presence::id

struct SocketId {
  static constexpr int worker_shift = 48;

  ProcessId process = 0;     // of the entry
  std::uint64_t number = 0;  // the entry's worker, and a count from 1. 0: this is the id of a mark

  friend auto operator<=>(const SocketId&, const SocketId&) = default;
};
[[nodiscard]] std::string to_string(SocketId);  // 32 hex digits
[[nodiscard]] std::optional<SocketId> parse_socket_id(std::string_view);

struct Payload {
  enum class Kind : std::uint8_t {
    text,
    binary,
    events,  // text/event-stream: an EventSource gets it as it is, and a WebSocket as text
    close,
    loss,  // stands for output that will never come
  };
  Kind kind = Kind::loss;
  ValuePtr data = Value::make({});  // of a close: its reason
  std::uint16_t code = 0;           // of a close
};

struct Output {
  Payload payload{};
  std::vector<std::uint64_t> sockets{};  // their numbers, ascending
  std::int64_t reply_to = 0;             // the number of the socket's message; 0: it is no reply
  ProcessId owner = 0;
  std::pair<Generation, std::int64_t> row_count{};  // orders the output of different owners
  WallTime made{};  // tells late output from that of a row which the store has rolled back
  // --- only at the owner
  std::string key{}, entry{};  // `entry` is the name of a member
  ProcessId process = 0;       // of that member

  [[nodiscard]] std::size_t bytes() const;  // of memory
};

// The serial numbers of an owner rise, so that an entry knows a repeat.
struct SerialOutput {
  std::uint64_t serial = 0;
  Output output{};
};
void append_output(std::string& push, const SerialOutput&);
[[nodiscard]] std::optional<std::vector<SerialOutput>> parse_push(std::string_view);

// Decides which output one socket passes to its client.
class OutputFilter {
 public:
  enum class Verdict : std::uint8_t {
    passes,
    rolled_back,  // it passes, but the store has lost changes whose output the client has seen
    repeated,     // the reply of a second run
    lost,         // also what a former owner sends after its successor
  };
  [[nodiscard]] Verdict judge(const Output&);

 private:
  ProcessId owner_ = 0;
  std::pair<Generation, std::int64_t> row_count_{};
  WallTime made_{};
  std::int64_t replied_ = 0;
};

}  // namespace ringside::keys

// The output that a key's owner sends to the sockets at one entry member, and its encoding between members
// (decisions/0116). Pure.
//
// A socket's entry member is the cluster member that has the client's connection. A push is a request that
// carries a batch of output from a key's owner to an entry member.
#pragma once

#include "daemon/keys/row.hpp"
#include "daemon/sockets/limits.hpp"

namespace ringside::sockets {

using ProcessId = std::uint64_t;  // random; Presence::id is the same number in decimal

struct SocketId {
  static constexpr int worker_shift = 48;

  ProcessId process = 0;  // the entry member's process
  // The index of the entry member's worker in the top bits, and a counter that starts at 1. 0 identifies a
  // sender record, which is not a socket but notes that an owner may have output in transit.
  std::uint64_t number = 0;

  friend auto operator<=>(const SocketId&, const SocketId&) = default;
};
[[nodiscard]] std::string to_string(SocketId);  // 32 hex digits
[[nodiscard]] std::optional<SocketId> parse_socket_id(std::string_view);

struct Payload {
  enum class Kind : std::uint8_t {
    text,
    binary,
    events,  // text/event-stream data, sent unchanged to an EventSource, or as text to a WebSocket
    close,
    loss,  // a placeholder for output that has been lost
  };
  Kind kind = Kind::loss;
  keys::ValuePtr data = keys::Value::make({});  // for `close`: the reason
  std::uint16_t code = 0;                       // for `close`: the close code
};

struct Output {
  Payload payload{};
  std::vector<std::uint64_t> sockets{};  // SocketId::number of each recipient, ascending
  std::int64_t reply_to = 0;  // the number of the socket message that this replies to; 0: not a reply
  ProcessId owner = 0;        // the process that made the output
  std::pair<keys::Generation, std::int64_t> row_count{};  // orders the output of different owners
  WallTime made{};  // distinguishes delayed output from new output after the store has rolled back the row
  // --- only used at the owner, and not sent
  std::string key{}, entry{};  // `entry` is the name of the entry member
  ProcessId process = 0;       // the entry member's process

  [[nodiscard]] std::size_t bytes() const;  // memory usage
};

// An owner gives its outputs increasing serial numbers, so that the entry member can detect duplicates.
struct SerialOutput {
  std::uint64_t serial = 0;
  Output output{};
};
void append_output(std::string& push, const SerialOutput&);
[[nodiscard]] std::optional<std::vector<SerialOutput>> parse_push(std::string_view);

// Decides which outputs are passed on to the client of one socket.
class OutputFilter {
 public:
  enum class Verdict : std::uint8_t {
    passes,
    rolled_back,  // pass it on, but the store has lost changes whose output the client has already seen
    repeated,     // a duplicate reply, because the handler ran twice
    lost,         // output was lost, or came from a former owner after output from the new one
  };
  // Returns what to do with the output, and remembers it for judging later ones.
  [[nodiscard]] Verdict judge(const Output&);

 private:
  ProcessId last_owner_ = 0;
  std::pair<keys::Generation, std::int64_t> last_row_count_{};
  WallTime last_made_{};
  std::int64_t last_reply_to_ = 0;
};

}  // namespace ringside::sockets

// What clients and apps have seen of a key with sockets. Each event is also an Operation with its runs. So the key's
// value says which events are committed, and in which order (history.hpp).
#pragma once

#include "tests/simulator/history.hpp"

namespace ringside::simulator {

// The `heartbeat` of one of the two routes with sockets.
struct Heartbeat {
  static constexpr std::string_view send = "beat", receive = "anybody there?", reply = "still here";
  static constexpr Duration every = 7s;
};

// One socket, from the beginning of its handshake.
struct Visit {
  static constexpr Duration ping_interval = 25s;            // the default
  static constexpr Duration mute_time = 2 * ping_interval;  // the pong is due with the next ping
  static constexpr Duration longest_mute_time = mute_time + 5s;

  Id open = 0, close = 0;      // operations; `open` also names the visit
  std::vector<Id> messages{};  // operations, as they were sent
  bool follows_stream = false;
  bool has_heartbeat = false;
  bool expires = false;  // the app gives it a Ringside-Socket-TTL now and then
  bool is_mute = false;  // the client sends nothing, not even a pong
  std::string entry{};
  std::string socket{};  // its id; empty: no app has seen it

  const Call* handshake = nullptr;
  std::optional<int> turned_away{};  // the close code that followed a 101 which the app did not give
  Time accepted = forever;           // the app's 101 has come
  Time ended = forever;              // the client has begun to leave, or has seen the end
  bool client_left = false;
  int code = 0;          // of the side that has ended it; 0: it is open, or was not accepted
  std::string reason{};  // in ringside's Close frame
  // Set if the client waited for the answer to its own Close frame.
  struct Answer {
    Time at;
    int code;  // WebSocket::no_close_frame: none came
  };
  std::optional<Answer> answer{};

  std::vector<std::size_t> received{};         // indexes of Room::outputs
  std::vector<Id> followed{};                  // the messages of the stream, which are ids of runs
  std::vector<Span> own_pings{}, own_beats{};  // from each that the client sent to its answer
  std::vector<Time> pings{}, beats{};          // when those of ringside arrived

  [[nodiscard]] bool is_open() const { return accepted != forever && ended == forever; }
  [[nodiscard]] bool has_expired() const { return reason == "the socket has expired"; }
  // A Close frame with another code is ringside's own, which crossed the client's.
  [[nodiscard]] bool is_close_confirmed() const { return answer && answer->code == code; }
};

// A reply, a send, a broadcast or a disconnect. Its text is "o" and its index.
struct Output {
  Id run = 0;                  // 0: a client has sent it without a turn
  Id to = 0, except = 0;       // visits; `to` is 0 if it is for all
  const Call* call = nullptr;  // of that client, once it has ended
};

// What a run has seen of its socket.
struct SocketEvent {
  Id visit;
  Id attachment;  // the run that has set it
  int code;       // of a close
  bool sets_attachment = false;
  Duration ttl{};  // the Ringside-Socket-TTL of its response; zero: none
};

struct Room {
  static constexpr int disconnect_code = 4000, leaving_code = 4001;  // of the app; of a client
  // Clients offer both subprotocols, and the app picks the second. Ringside picks the first to turn a client away.
  static constexpr std::string_view first_protocol = "first", second_protocol = "second";

  // Returns the text to send.
  std::string add(Output output) {
    outputs.push_back(output);
    return "o" + std::to_string(outputs.size() - 1);
  }

  bool has_stream = false;           // each run that writes appends its id
  std::map<Id, Visit> visits;        // by Visit::open
  std::deque<Output> outputs;        // those of one run are in the order in which they must arrive
  std::map<Id, SocketEvent> events;  // by run
};

using Rooms = std::map<std::string, Room>;  // by key

}  // namespace ringside::simulator

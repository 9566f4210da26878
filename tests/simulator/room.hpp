// What clients and apps have seen of a key with sockets. Each event is also an Operation with its runs. So the key's
// value says which events are committed, and in which order (history.hpp).
#pragma once

#include "tests/simulator/history.hpp"

namespace ringside::simulator {

// One socket, from the beginning of its handshake.
struct Visit {
  static constexpr Duration mute_time = 50s;  // a ping after 40 s, and 10 s for the pong
  static constexpr Duration longest_mute_time = mute_time + 5s;

  Id open, close;              // operations; `open` also names the visit
  std::vector<Id> messages{};  // operations, as they were sent
  bool follows_stream = false;
  bool is_mute = false;  // the client sends nothing, not even a pong
  std::string entry{};
  std::string socket{};  // its id; empty: no app has seen it

  Time accepted = forever;  // the 101 has come
  Time ended = forever;     // the client has begun to leave, or has seen the end
  bool client_left = false;
  int code = 0;  // of the side that has ended it; 0: it is open, or was not accepted

  std::vector<std::size_t> received{};  // indexes of Room::outputs
  std::vector<Id> followed{};           // the messages of the stream, which are ids of runs

  [[nodiscard]] bool is_open() const { return accepted != forever && ended == forever; }
};

// A reply, a send, a broadcast or a disconnect. Its text is "o" and its index.
struct Output {
  Id run = 0;                  // 0: a client has sent it without a turn
  Id to = 0, except = 0;       // visits; `to` is 0 in a broadcast
  const Call* call = nullptr;  // of that client, once it has ended
};

// What a run has seen of its socket.
struct SocketEvent {
  Id visit;
  Id attachment;  // the run that has set it
  int code;       // of a close
  bool sets_attachment = false;
};

struct Room {
  static constexpr int disconnect_code = 4000, leaving_code = 4001;  // of the app; of a client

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

// The state of an HttpExchange whose connection has switched to another protocol. The connection is a tunnel
// between the client and the app that accepted it, and never moves. Each direction ends independently.
//
// A WebSocket can be closed with a reason, by inserting a Close frame between two frames. Frame boundaries
// are tracked only for that. Any other protocol can only be aborted.
#pragma once

#include <cstddef>
#include <cstdint>

#include "proto/websocket/frames.hpp"

namespace ringside::worker {

enum class UpgradeEnd : std::uint8_t { moved, draining };

struct Upgrade {
  struct Way {
    websocket::FrameTracker frames;  // only for a WebSocket
    bool ended = false;              // this node has signalled the end of the data
  };
  Way to_app, to_asker;
  bool is_websocket = false;
  bool app_ended = false;  // the app has signalled the end of its data
  bool closing = false;    // this node is closing the tunnel
  UpgradeEnd why{};        // valid if `closing`
};

}  // namespace ringside::worker

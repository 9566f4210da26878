// Calls for the app ("foreign calls") can arrive on a connection that belongs to the
// control thread, but a worker has to relay them. This file defines how the two threads exchange the frames.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

namespace ringside::net {

struct TunnelUpdate {            // posted by the control thread to the worker
  std::uint64_t connection = 0;  // the connection's id; never reused
  std::string frames{};          // whole frames of foreign calls
  std::size_t written = 0;       // response bytes written to the peer (or dropped) since the last report
  bool closed = false;           // the connection has closed; this is the last message
  // The worker calls this to send response frames. `taken` is the number of request bytes that the worker has
  // released.
  std::function<void(std::string frames, std::size_t taken)> answer{};
};

}  // namespace ringside::net

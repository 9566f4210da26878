// Messages between the control thread and a worker about a connection of the control thread whose app calls
// the worker relays (tchannel_link.cpp). They are posted as values.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

namespace ringside::net {

struct TunnelNews {              // from the control thread
  std::uint64_t connection = 0;  // a number that is never reused
  std::string frames{};          // whole frames of foreign calls
  std::size_t written = 0;       // bytes of the worker's frames that have been written to the peer
  bool closed = false;           // the connection has closed; this is the last message
  // Sends response frames and reports how many bytes of `frames` the worker has released. From any thread.
  std::function<void(std::string frames, std::size_t taken)> answer{};
};

}  // namespace ringside::net

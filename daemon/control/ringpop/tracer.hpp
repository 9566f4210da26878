// Reports a new membership checksum to the sinks in the TraceStore, as a log line or a fire-and-forget call.
// Control thread.
#pragma once

#include <string>

#include "daemon/control/ringpop/trace_store.hpp"
#include "daemon/net/tchannel_peers.hpp"

namespace ringside::control {

class Tracer {
 public:
  explicit Tracer(net::TchannelPeers& peers) : peers_(peers) {}

  [[nodiscard]] TraceStore& store() { return store_; }
  // Call with each new view. Reports only if the checksum changed.
  void on_view(WallTime now, const api::View&);

 private:
  void tell(const api::TraceSink&, const std::string& report);

  net::TchannelPeers& peers_;
  TraceStore store_;
  std::uint32_t checksum_ = 0;
};

}  // namespace ringside::control

// A worker's interface to the control thread. All functions run on the worker's thread and do not block.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "daemon/api/api.hpp"
#include "daemon/api/stats.hpp"
#include "daemon/net/incoming_call.hpp"
#include "daemon/net/proxy.hpp"
#include "daemon/net/stream.hpp"

namespace ringside::ownership {
enum class Announced : char;
}

namespace ringside::worker {

class Control {
 public:
  // Runs an admin command from the API. The reply callback runs on the control thread.
  virtual void run(api::Command, api::Reply) = 0;
  virtual void proxy(net::ProxyCall) = 0;       // sends a request to a ringpop-node member
  virtual void receive(net::IncomingCall) = 0;  // handles a TChannel call to this node itself
  // Transfers ownership of a peer's gossip connection to the control thread, after the TLS handshake.
  virtual void adopt_gossip(net::Stream::Released, std::string remote) = 0;
  // Tells the key's owner that the key is pinned to this node, meaning that its requests must come here.
  // `done` runs on the control thread.
  virtual void announce(std::string key, std::function<void(ownership::Announced)> done) = 0;
  virtual void check_app() = 0;  // probes an app that refuses connections or isn't responding
  virtual void peer_lost(const std::string& address) = 0;  // a connection to that member broke or was refused
  // Sums the load of all workers (Worker::add_stats). `answer` may run on any worker's thread.
  virtual void gather_stats(std::function<void(std::shared_ptr<const api::Stats>)> answer) = 0;

 protected:
  ~Control() = default;
};

}  // namespace ringside::worker

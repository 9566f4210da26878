// The control thread's part of /proxy/req on connections to Ringpop peers. Incoming requests get
// ringpop-node's checks, in its order, and are posted to a worker. Outgoing requests have lower priority than
// gossip. Bodies are not inspected here. Control thread.
#pragma once

#include <boost/asio/io_context.hpp>
#include <functional>
#include <memory>

#include "daemon/api/view.hpp"
#include "daemon/config/config.hpp"
#include "daemon/net/proxy.hpp"
#include "daemon/net/tchannel_peers.hpp"
#include "daemon/obs/catalog.hpp"

namespace ringside::control {

class RingpopProxy {
 public:
  // `serve` passes a validated request to a worker.
  RingpopProxy(boost::asio::io_context&, net::TchannelPeers&, const config::Config&, obs::ControlMetrics&,
               std::function<void(net::ProxiedRequest)> serve);
  ~RingpopProxy();  // later responses are dropped
  RingpopProxy(const RingpopProxy&) = delete;
  RingpopProxy& operator=(const RingpopProxy&) = delete;

  void receive(net::IncomingCall&&, const api::View&);
  void send(net::ProxyCall&&);

 private:
  struct State;
  std::shared_ptr<State> state_;
};

}  // namespace ringside::control

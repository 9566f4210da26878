// Handles /proxy/req, the TChannel call that forwards a request to or from a Ringpop peer. Incoming requests
// get the same checks in the same order as in ringpop-node, and go to a worker. Outgoing requests have a
// lower priority than gossip on the connection. Bodies are not inspected here. Control thread.
#pragma once

#include <boost/asio/io_context.hpp>
#include <functional>
#include <memory>
#include <optional>

#include "daemon/api/view.hpp"
#include "daemon/config/config.hpp"
#include "daemon/net/proxy.hpp"
#include "daemon/net/tchannel_peers.hpp"
#include "daemon/obs/catalog.hpp"

namespace ringside::control {

class RingpopProxy {
 public:
  // `serve` passes a validated request to a worker.
  RingpopProxy(boost::asio::io_context& io, net::TchannelPeers& peers, const config::Config& config,
               obs::ControlMetrics& metrics, std::function<void(net::ProxiedRequest)> serve)
      : io_(io), peers_(peers), config_(config), metrics_(metrics), serve_(std::move(serve)) {}

  void receive(net::IncomingCall&&, const api::View&);
  void send(net::ProxyCall&&);

 private:
  // Returns the refusal to send if the request's ring checksum or keys are unacceptable.
  [[nodiscard]] std::optional<net::ProxyResult> refusal_for(const ringpop::ProxyRequest&, const api::View&);

  boost::asio::io_context& io_;
  net::TchannelPeers& peers_;
  const config::Config& config_;
  obs::ControlMetrics& metrics_;
  std::function<void(net::ProxiedRequest)> serve_;
  std::size_t in_flight_ = 0;
  std::size_t buffered_bytes_ = 0;                          // total body bytes of incoming requests in flight
  std::shared_ptr<bool> alive_ = std::make_shared<bool>();  // tells callbacks if this object still exists
};

}  // namespace ringside::control

// The connections of one worker to this node's app and to other members. This class chooses the connection
// for each attempt of a request.
//
// An exchange (HttpExchange) routes one request and relays its response. A detour sends the request through a
// third member when this node cannot reach its target.
#pragma once

#include "daemon/worker/ringpop/proxy_req.hpp"
#include "daemon/worker/upstream/app_pool.hpp"
#include "daemon/worker/upstream/breakers.hpp"
#include "daemon/worker/upstream/http2_link.hpp"

namespace ringside::worker {

class Connections final : public Dispatcher {
 public:
  Connections(Context&, std::shared_ptr<AppCapacity>, std::size_t worker);

  // Call when the membership or the app's health has changed.
  void on_view();
  void leave_app();  // call when the app's address changes; requests in flight finish at the old address

  // These send the exchange's current attempt. `is_resent`: it has already been tried on another connection.
  void to_app(HttpExchange&, bool is_resent) override;
  void to_member(HttpExchange&, std::string_view owner_address) override;
  // Continues an attempt that an injected fault has delayed. If `lost` is set, the attempt fails instead.
  void after_delay(HttpExchange&, bool lost) override;
  void answered(HttpExchange&) override;       // the response headers are about to go to the client
  void detour_failed(HttpExchange&) override;  // the third member cannot reach the owner either
  // Whether no other request on this worker's HTTP/1.1 connections has waited longer for the app.
  [[nodiscard]] bool is_oldest_at_app(const HttpExchange& exchange) const override {
    return app.oldest_exchange() == &exchange;
  }

  Breakers breakers;
  PeerLinks peers;
  AppPool app;

 private:
  void start_on_link(HttpExchange&);  // sends the attempt to the member at its address
  void update_app_links_metric();

  Context& context_;
  AppLinks app_links_;
  RingpopClient ringpop_;
};

}  // namespace ringside::worker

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

  void to_app(HttpExchange&, bool is_resent) override;
  void to_member(HttpExchange&, std::string_view owner_address) override;
  // Continues an attempt that an injected fault has delayed. If `lost` is set, the attempt fails instead.
  void after_delay(HttpExchange&, bool lost) override;
  void answered(HttpExchange&) override;
  void detour_failed(HttpExchange&) override;
  [[nodiscard]] bool is_oldest_at_app(const HttpExchange& exchange) const override {
    return app.oldest_exchange() == &exchange;
  }

  Breakers breakers;
  PeerLinks peers;
  AppPool app;

 private:
  void send(HttpExchange&);
  void count_app_links();

  Context& context_;
  AppLinks app_links_;
  RingpopClient ringpop_;
};

}  // namespace ringside::worker

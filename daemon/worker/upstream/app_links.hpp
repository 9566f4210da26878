// HTTP/2 connections of one worker to this node's app (app.protocol: h2c). All requests share one connection.
// Another is opened only when the open ones have as many streams as the app accepts.
#pragma once

#include <memory>
#include <vector>

#include "daemon/worker/upstream/http2_link.hpp"

namespace ringside::worker {

class AppLinks {
 public:
  explicit AppLinks(Context& context) : context_(context) {}

  // Starts the exchange's current attempt. Returns false if limits::app_links connections are full.
  [[nodiscard]] bool start(HttpExchange&, bool end);
  // The app has a new address (api::View::app_at). Current requests finish at the old one.
  void leave();

 private:
  void discard(Http2Link&);

  Context& context_;
  std::vector<std::unique_ptr<Http2Link>> links_;
};

}  // namespace ringside::worker

// Connections of one worker to this node's app: HTTP/1.1 over TCP or a unix socket. forward/keep_alive
// decides which requests use a kept connection, and how long one is kept. The connection used last is used
// first, because its caches are warm. At most limits::app_connections_idle are kept. Each is watched, so that
// a close by the app is seen before the next use.
#pragma once

#include <memory>
#include <optional>
#include <unordered_map>
#include <vector>

#include "daemon/base/limits.hpp"
#include "daemon/forward/keep_alive.hpp"
#include "daemon/worker/request/http_exchange.hpp"
#include "daemon/worker/upstream/app_room.hpp"

namespace ringside::worker {

class AppConnection;

class AppPool {
 public:
  AppPool(Context&, std::shared_ptr<AppRoom>, std::size_t worker);
  ~AppPool();

  // Starts the exchange's current attempt. `end`: the request has no body, or no more of it. `fresh`: always
  // on a new connection.
  void start(HttpExchange&, bool end, bool fresh);
  void close_idle();
  // The exchange that has waited longest for its response; nullptr if none waits.
  [[nodiscard]] const HttpExchange* first_exchange() const;
  // The app has a new address (api::View::app_at). Current requests finish at the old one.
  void leave();

 private:
  friend class AppConnection;
  // Takes back a connection whose response is complete. Returns false if the connection must be closed.
  [[nodiscard]] bool keep(AppConnection&);
  void discard(AppConnection&);

  // --- measurements for KeepAlive
  [[nodiscard]] bool measures() { return ++measured_ % limits::app_measured == 0; }
  [[nodiscard]] Duration patience() const { return keep_alive_.patience(); }
  [[nodiscard]] int trial() const { return keep_alive_.trial(); }
  void served_again(std::optional<Instant> asked_at);  // over a kept connection; nullopt: not measured
  // A request was served over a new connection. nullopt: it claimed no room.
  void served_new(std::optional<Instant> claimed_at, int trial);
  void found_spoilt();  // a request found a kept connection unusable
  void claim_room(bool again) {
    if (!again || !room_->claimed()) room_->claim();
  }
  void withdraw_claim() { (void)room_->take_claim(); }

  void spare_one();
  void pause();
  void count() { room_->count(worker_, connections_.size(), idle_.size()); }

  Context& context_;
  std::shared_ptr<AppRoom> room_;
  std::size_t worker_;
  forward::KeepAlive keep_alive_;
  std::unordered_map<AppConnection*, std::unique_ptr<AppConnection>> connections_;
  std::vector<AppConnection*> idle_;
  std::uint64_t requests_ = 0;  // number of started requests
  unsigned measured_ = 0;
  int moves_ = 0;  // how often the app has moved; a connection belongs to one address
};

}  // namespace ringside::worker

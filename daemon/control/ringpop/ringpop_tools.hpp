// Serves the queries and commands that Ringpop's tools send over TChannel (api/ringpop/ringpop_admin.hpp).
// Runs on the control thread.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "daemon/api/ringpop/ringpop_admin.hpp"
#include "daemon/api/ringpop/ringpop_trace.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/net/incoming_call.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::control {

class ControlPlane;

// Stores Ringpop tools' subscriptions to changes of the membership checksum (proto/spec/ringpop.md, B.4).
class TraceStore {
 public:
  // Adds a subscription, replacing any with the same destination. Returns false if the store is full.
  [[nodiscard]] bool add(WallTime now, const api::TraceRequest& trace) {
    remove(trace.sink);
    if (current(now).size() >= limits::traces) return false;
    if (trace.until > now) subscriptions_.push_back(trace);
    return true;
  }
  void remove(const api::TraceSink& sink) {
    std::erase_if(subscriptions_, [&](const api::TraceRequest& trace) { return trace.sink.same_as(sink); });
  }
  // Removes the expired subscriptions and returns the others.
  [[nodiscard]] const std::vector<api::TraceRequest>& current(WallTime now) {
    std::erase_if(subscriptions_, [&](const api::TraceRequest& trace) { return trace.until <= now; });
    return subscriptions_;
  }
  [[nodiscard]] bool empty() const { return subscriptions_.empty(); }

 private:
  std::vector<api::TraceRequest> subscriptions_;
};

class RingpopTools {
 public:
  explicit RingpopTools(ControlPlane& plane) : plane_(plane) {}

  // Handles a call of a Ringpop tool. Returns false, without responding, for any other endpoint.
  [[nodiscard]] bool serve(const net::IncomingCall&);
  // Call with each new view. Reports a changed membership checksum to each subscriber in the TraceStore, as a
  // log line or a fire-and-forget call.
  void on_view(WallTime now, const api::View&);

 private:
  using Answer = std::function<void(const api::RingpopAnswer&)>;
  void run(api::RingpopCommand, const net::IncomingCall&, const Answer&);
  [[nodiscard]] api::RingpopStats stats() const;
  [[nodiscard]] api::RingpopAnswer set_gossip(bool on);
  void run_gossip_period(const Answer&);
  [[nodiscard]] api::RingpopAnswer join();
  [[nodiscard]] api::RingpopAnswer leave();
  [[nodiscard]] api::RingpopAnswer set_debug(bool on);
  [[nodiscard]] api::RingpopAnswer set_config(std::string_view body);
  void reload_seeds(std::string_view body, const Answer&);
  [[nodiscard]] api::RingpopAnswer add_trace(std::string_view body);
  [[nodiscard]] api::RingpopAnswer remove_trace(std::string_view body);

  ControlPlane& plane_;
  std::optional<obs::Level> level_before_debug_;  // the log level that set_debug(false) restores, if any
  std::int64_t test_key_ = api::test_key_default;
  TraceStore traces_;
  std::uint32_t checksum_ = 0;  // membership checksum of the previous view
};

}  // namespace ringside::control

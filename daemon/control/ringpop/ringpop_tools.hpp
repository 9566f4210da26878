// Serves the TChannel queries and executes the commands of Ringpop's tools (api/ringpop/ringpop_admin.hpp,
// api/ringpop/ringpop_command.hpp). Control thread.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "daemon/api/ringpop/ringpop_command.hpp"
#include "daemon/api/ringpop/ringpop_settings.hpp"
#include "daemon/control/control_plane.hpp"
#include "daemon/net/incoming_call.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::control {

class RingpopTools {
 public:
  explicit RingpopTools(ControlPlane::State& plane) : plane_(plane) {}

  // Returns false, without responding, if the endpoint is not one of the tools'.
  [[nodiscard]] bool serve(const net::IncomingCall&);

 private:
  using Answer = std::function<void(const api::RingpopAnswer&)>;
  void run(api::RingpopCommand, const net::IncomingCall&, const Answer&);
  [[nodiscard]] api::RingpopStats stats() const;
  [[nodiscard]] api::RingpopAnswer set_gossip(bool on);
  void tick(const Answer&);
  [[nodiscard]] api::RingpopAnswer join();
  [[nodiscard]] api::RingpopAnswer leave();
  [[nodiscard]] api::RingpopAnswer set_debug(bool on);
  [[nodiscard]] api::RingpopAnswer set_config(std::string_view body);
  void reload_seeds(std::string_view body, const Answer&);
  [[nodiscard]] api::RingpopAnswer add_trace(std::string_view body);
  [[nodiscard]] api::RingpopAnswer remove_trace(std::string_view body);

  ControlPlane::State& plane_;
  std::optional<obs::Level> quiet_level_;  // the log level before debugSet; nullopt: debugSet is off
  std::int64_t test_key_ = api::test_key_default;
};

}  // namespace ringside::control

// The commands that Ringpop's tools send over TChannel (the queries are in ringpop_admin.hpp): their names in
// ringpop-go and ringpop-node, their bodies and responses. Pure functions; the control plane executes the
// commands.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/api/ringpop/ringpop_admin.hpp"

namespace ringside::api {

enum class RingpopCommand : std::uint8_t {
  gossip_start,
  gossip_stop,
  gossip_status,
  gossip_tick,
  member_join,
  member_leave,
  reap,
  heal,
  debug_set,
  debug_clear,
  damp_req,
  config_get,
  config_set,
  reload,
  trace_add,
  trace_remove,
};

// Accepts deprecated names too. Returns nullopt if the endpoint is not a command.
std::optional<RingpopCommand> ringpop_command(std::string_view endpoint);
// False for read-only commands.
[[nodiscard]] bool changes_something(RingpopCommand) noexcept;

// Responses. ringpop-node sometimes sends bare words; these are always JSON, which both toolsets accept.
[[nodiscard]] RingpopAnswer done(std::string_view status);  // {"status":"ok"}
[[nodiscard]] RingpopAnswer refused(std::string_view type, std::string_view message);
[[nodiscard]] RingpopAnswer ticked(std::uint32_t checksum);
[[nodiscard]] RingpopAnswer reaped(std::size_t members);
[[nodiscard]] RingpopAnswer healed(std::span<const std::string> targets, std::string_view error);
// The path in the body of /admin/reload; nullopt if there is none.
[[nodiscard]] std::optional<std::string> reload_file(std::string_view body);
// Responds to ringpop-node's request for this node's flap scores of other members.
[[nodiscard]] RingpopAnswer damp_scores(std::string_view body, const View& view);

}  // namespace ringside::api

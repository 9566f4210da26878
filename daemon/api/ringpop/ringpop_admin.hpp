// The TChannel endpoints that Ringpop's admin tools call: queries, commands and settings. Traces are in
// ringpop_trace.hpp.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/api/view.hpp"
#include "daemon/base/result.hpp"
#include "daemon/base/time.hpp"
#include "daemon/config/config.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::api {

struct RingpopStats {
  // The members include their internal labels, because tools compute the checksum from all labels.
  std::vector<MemberView> members;
  std::uint32_t checksum = 0;
  Millis period{};
  std::vector<Duration> period_times;  // durations of the last protocol periods
  std::uint64_t calls_sent = 0;        // pings and ping-reqs sent since startup
  std::uint64_t calls_received = 0;    // joins, pings and ping-reqs received since startup
  std::uint64_t rss_bytes = 0, heap_bytes = 0, heap_used_bytes = 0;
  WallTime now;
};

struct RingpopAnswer {
  bool ok = true;  // false: sent as a TChannel application error
  std::string body;
};

// Serves the non-gossip TChannel endpoints that Ringpop's tools and peers call: /health, /admin/lookup and
// /admin/stats, in ringpop-go's format. Returns nullopt for any other endpoint. The control plane calls this
// function, which has no side effects. `stats` is a callback because it inspects every member and the heap,
// and only /admin/stats needs it.
std::optional<RingpopAnswer> answer_ringpop_admin(std::string_view endpoint, std::string_view body,
                                                  const View&, const std::function<RingpopStats()>& stats);

// The commands that Ringpop's tools send. The functions below only map their endpoint names in ringpop-go and
// ringpop-node, parse their bodies and build their responses. The control plane executes the commands.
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

// Returns the command for an endpoint, or nullopt if there is none. Deprecated endpoint names are recognized
// too.
std::optional<RingpopCommand> ringpop_command(std::string_view endpoint);
// Whether the command may change this node or the cluster, as opposed to only reading.
[[nodiscard]] bool changes_something(RingpopCommand) noexcept;

// The functions below build the responses to commands. They use JSON even where ringpop-node sends bare text.
[[nodiscard]] RingpopAnswer done(std::string_view status);  // {"status":"ok"}
// An error response.
[[nodiscard]] RingpopAnswer refused(std::string_view type, std::string_view message);
// The response to gossip_tick, which runs one gossip period. `checksum` is the membership checksum.
[[nodiscard]] RingpopAnswer ticked(std::uint32_t checksum);
// The response to reap, with the number of faulty members that were removed.
[[nodiscard]] RingpopAnswer reaped(std::size_t members);
// The response to heal, which tries to merge a partitioned cluster.
[[nodiscard]] RingpopAnswer healed(std::span<const std::string> targets, std::string_view error);
// The path in the body of /admin/reload; nullopt if there is none.
[[nodiscard]] std::optional<std::string> reload_file(std::string_view body);
// Responds to ringpop-node's request for this node's flap scores of other members, which measure how often
// each has left the ring and returned.
[[nodiscard]] RingpopAnswer damp_scores(std::string_view body, const View& view);

// /admin/config/get and /admin/config/set: the settings of this node under ringpop-node's names
// (proto/spec/ringpop.md, B.2). The functions below only parse and render; the control plane applies changes.
// A setting that cannot change at run time is rejected. The error then names the ringside option to set
// instead, if there is one.

// The default of TEST_KEY, a dummy setting that ringpop-node provides so that tools can test changing a
// value.
inline constexpr std::int64_t test_key_default = 100;

struct RunningSettings {
  const config::Config& config;
  obs::Level log_level;
  std::int64_t test_key = test_key_default;
};
// Returns the settings that `body` lists by name, or all if it is not a list. Unknown names are omitted.
[[nodiscard]] RingpopAnswer get_settings(std::string_view body, const RunningSettings&);

struct SettingsChange {
  std::optional<obs::Level> log_level;
  std::optional<std::int64_t> test_key;
};
// Parses the body of /admin/config/set. Fails at the first invalid setting, which the error names.
[[nodiscard]] Result<SettingsChange, std::string> read_settings_change(std::string_view body);

}  // namespace ringside::api

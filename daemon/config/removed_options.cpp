// Options of earlier versions. Setting one is an error that names what replaces it.
#include <algorithm>
#include <array>

#include "daemon/config/sources.hpp"

namespace ringside::config {
namespace {

struct RemovedOption {
  std::string_view path;
  std::string_view instead;
};

constexpr std::string_view use_profile =
    "its default applies, or Ringpop's behaviour with gossip.profile: ringpop";
constexpr std::string_view use_damping =
    "its default applies, or no damping with gossip.damping.enabled: false";

constexpr auto removed_options = std::to_array<RemovedOption>({
    {"gossip.ping_timeout_min", use_profile},
    {"gossip.ping_req_size", "three members are asked"},
    {"gossip.heal.lonely_period", use_profile},
    {"gossip.heal.doubt", use_profile},
    {"gossip.catch_up", use_profile},
    {"gossip.death_fanout", use_profile},
    {"gossip.retransmit_mult", use_profile},
    {"gossip.full_sync_pause", use_profile},
    {"gossip.lifeguard.health_max", use_profile},
    {"gossip.lifeguard.confirmations", use_profile},
    {"gossip.lifeguard.suspect_factor", use_profile},
    {"gossip.lifeguard.buddy", use_profile},
    {"gossip.lifeguard.oversleep", use_profile},
    {"gossip.damping.suppress", use_damping},
    {"gossip.damping.reuse", use_damping},
    {"gossip.damping.half_life", use_damping},
    {"gossip.damping.max_share", use_damping},
    {"gossip.newcomers", use_profile},
    {"gossip.verify_newcomers", use_profile},
    {"gossip.label_nonce", use_profile},
    {"forward.retry.backoff", "the pause begins at 25ms and doubles"},
    {"forward.retry.backoff_max", "the pause begins at 25ms and doubles"},
    {"forward.breaker.open", "the member is tested once a second"},
    {"state.only", "POSTs use kept connections to the app wherever that is safe"},
});

}  // namespace

std::optional<Problem> removed_option(std::string_view name) {
  for (const auto& [path, instead] : removed_options) {
    if (name != path && name != flag_of(path) && name != variable_of(path)) continue;
    const std::string remedy = "leave it out: " + std::string(instead);
    return Problem{std::string(name), 0, 0, std::string(path), "the option was removed", remedy};
  }
  return std::nullopt;
}

bool is_section(const std::string& path) {
  const auto is_below = [section = path + "."](const auto& option) {
    return option.path.starts_with(section);
  };
  return std::ranges::any_of(options(), is_below) || std::ranges::any_of(removed_options, is_below);
}

}  // namespace ringside::config

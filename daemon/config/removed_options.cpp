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

constexpr std::array removed_options{
    RemovedOption{"gossip.ping_timeout_min", use_profile},
    RemovedOption{"gossip.ping_req_size", "three members are asked"},
    RemovedOption{"gossip.heal.lonely_period", use_profile},
    RemovedOption{"gossip.heal.doubt", use_profile},
    RemovedOption{"gossip.catch_up", use_profile},
    RemovedOption{"gossip.death_fanout", use_profile},
    RemovedOption{"gossip.retransmit_mult", use_profile},
    RemovedOption{"gossip.full_sync_pause", use_profile},
    RemovedOption{"gossip.lifeguard.health_max", use_profile},
    RemovedOption{"gossip.lifeguard.confirmations", use_profile},
    RemovedOption{"gossip.lifeguard.suspect_factor", use_profile},
    RemovedOption{"gossip.lifeguard.buddy", use_profile},
    RemovedOption{"gossip.lifeguard.oversleep", use_profile},
    RemovedOption{"gossip.damping.suppress", use_damping},
    RemovedOption{"gossip.damping.reuse", use_damping},
    RemovedOption{"gossip.damping.half_life", use_damping},
    RemovedOption{"gossip.damping.max_share", use_damping},
    RemovedOption{"gossip.newcomers", use_profile},
    RemovedOption{"gossip.verify_newcomers", use_profile},
    RemovedOption{"gossip.label_nonce", use_profile},
    RemovedOption{"forward.retry.backoff", "the pause begins at 25ms and doubles"},
    RemovedOption{"forward.retry.backoff_max", "the pause begins at 25ms and doubles"},
    RemovedOption{"forward.breaker.open", "the member is tested once a second"},
};

}  // namespace

std::optional<Problem> removed_option(std::string_view name) {
  for (const auto& [path, instead] : removed_options)
    if (name == path || name == flag_of(path) || name == variable_of(path))
      return Problem{std::string(name),
                     0,
                     0,
                     std::string(path),
                     "the option was removed",
                     "leave it out: " + std::string(instead)};
  return std::nullopt;
}

bool is_section(const std::string& path) {
  const auto is_below = [section = path + "."](const auto& option) {
    return option.path.starts_with(section);
  };
  return std::ranges::any_of(options(), is_below) || std::ranges::any_of(removed_options, is_below);
}

}  // namespace ringside::config

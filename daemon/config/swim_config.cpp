#include "daemon/config/swim_config.hpp"

namespace ringside::config {

swim::Config swim_config(const Config& config) {
  swim::Config out;
  static_cast<swim::Settings&>(out) = config.gossip;
  const bool has_app = !config.app.address.empty();
  if (has_app && config.app.health.required) out.app_state = swim::App::down;  // no probe has passed yet
  if (!has_app && !config.ring.without_app) out.app_state = swim::App::none;
  out.app = config.cluster;
  if (config.ring.identity == Identity::name) out.name = config.node.name;
  out.labels = config.node.labels;
  out.weight = config.node.weight;
  out.points = config.ring.points;
  // A draining member's turns (its exclusive rights to handle requests for keys) are invalidated once it is
  // considered unresponsive, so give it as long to respond as a suspect member gets.
  if (has_turns(config)) out.left_member_max_wait = config.gossip.suspect_timeout;
  return out;
}

}  // namespace ringside::config

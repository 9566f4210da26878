#include "daemon/worker/request/cluster.hpp"

#include <algorithm>

#include "daemon/worker/request/restart_queue.hpp"

namespace ringside::worker {
namespace {

using api::AppState;

// Whether the ring, which is empty now, is expected to get an owner. This node becomes one when its app is
// up. Other members return after a restart of the whole cluster, or have apps that are still starting.
bool expects_owner(const api::View& view) {
  if (view.drain.leaving || view.app.state == AppState::down) return false;
  if (view.app.state != AppState::none && view.drain.state == api::DrainState::none) return true;
  return std::ranges::any_of(view.members, [](const api::MemberView& member) {
    return !member.self && member.status != ringpop::Status::faulty &&
           member.status != ringpop::Status::tombstone;
  });
}

}  // namespace

forward::Cluster cluster_of(const Context& context) {
  const api::View& view = *context.view;
  const AppState app = view.app.state;
  const bool down = app == AppState::starting || app == AppState::restarting || app == AppState::down;
  forward::Cluster seen{.ring = *view.ring,
                        .joined = view.phase != api::Phase::joining,
                        .app_away = context.restart_queue->holding() || (down && view.app.required)};
  if (seen.joined && !view.ring->servers().empty()) return seen;
  seen.stands_in = view.drain.leaving && app == AppState::up;
  if (expects_owner(view)) seen.owner_until = context.owner_until;
  return seen;
}

}  // namespace ringside::worker

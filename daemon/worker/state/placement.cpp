// Decides which member serves a key, according to this worker's snapshot of the cluster.
//
// A turn is the exclusive right to handle a request for a key. A pin keeps a key on the member whose app
// serves it (the pin holder), even if the hash ring names another owner. In a handover report, a former owner
// tells the new owner which keys it still uses. The adapter serves the API of another runtime, so that apps
// written for it can use keys. An offer is an attempt that the receiver may refuse if it is too loaded.
#include "daemon/worker/state/placement.hpp"

#include <algorithm>

#include "daemon/key_service/key_service.hpp"
#include "daemon/worker/exchange/restart_queue.hpp"
#include "daemon/worker/state/adapter.hpp"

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

// Returns the key's pin holder if that member is still serving, and otherwise an empty Member.
ownership::Member serving_pin_holder(const api::View& view, const ownership::Holder& holder) {
  if (holder.here ? !api::can_pin_keys(view) : holder.member.empty()) return {};
  const api::MemberView* const member = api::find_member(view, holder.here ? view.name : holder.member);
  if (member == nullptr || !(api::still_serves(view, *member) || api::is_serving_holder(view, holder.member)))
    return {};
  return {member->name, member->address};
}

// Whether this node serves keys as a stand-in although the ring is empty. The last member to drain has no
// successor, and its drain waits for handlers that may still use state and call other keys. And while no app
// is running anywhere, there is no turn to disturb, and the row's version resolves conflicts between two
// members that change an outbox.
bool serves_as_stand_in(const api::View& view, const PlacementOptions& options) {
  if (!options.may_stand_in) return false;
  if (view.drain.state == api::DrainState::none) {
    const auto may_drain = [](const api::MemberView& member) {
      return api::may_use_keys(member) && member.app == api::MemberApp::unknown;
    };
    return options.needs_no_app && view.ring->servers().empty() && !view.store_differs && !view.gives_way &&
           std::ranges::none_of(view.members, may_drain);
  }
  const bool awaits_app = api::awaits_app(view.drain);
  if (awaits_app && options.is_awaited_by_drain) return true;
  if (view.drain.overdue && view.has_turns) return false;  // the app may still be running aborted turns
  // This node has already sent its handover reports, so another member may be standing in now.
  if (!awaits_app && options.is_exclusive && view.has_turns &&
      std::ranges::any_of(view.members, api::may_use_keys))
    return false;
  return view.drain.leaving && view.app.state == AppState::up && options.started < view.drain.closes_at;
}

}  // namespace

ownership::Place place_of(const Context& context, std::string_view key, std::uint32_t hash,
                          const PlacementOptions& options, Instant now) {
  if (options.is_exclusive && context.adapter != nullptr)
    if (const auto host = context.adapter->place(key); host && !host->member.address.empty()) return *host;
  const api::View& view = *context.view;
  ownership::PlacementInputs inputs{.ring = *view.ring,
                                    .self = view.address,
                                    .may_stand_in = serves_as_stand_in(view, options),
                                    .has_joined = view.has_joined,
                                    .offered = options.offered};
  if (options.pin_use) {
    ownership::Holder holder = context.key_service->holder(key, *options.pin_use, now);
    if (!options.holder.empty() && !holder.here && (holder.is_hint || holder.member.empty()))
      holder.member = options.holder;
    inputs.holder = serving_pin_holder(view, holder);
  }
  if (options.is_exclusive && !view.awaited.former.empty()) {
    inputs.awaited = &view.awaited;
    inputs.may_be_pinned = options.uses_pin || context.routes.back().may_be_pinned(key);
  }
  return ownership::place(key, hash, inputs);
}

ownership::Place place_of(const Context& context, std::string_view key) {
  if (const auto place = context.adapter != nullptr ? context.adapter->place(key) : std::nullopt)
    return *place;
  return place_of(context, key, ring::fingerprint32(key),
                  {.is_exclusive = true, .pin_use = ownership::PinUse::visit}, Clock::now());
}

bool takes_offers(const api::View& view) {
  return view.phase == api::Phase::ready && view.app.state == AppState::up &&
         view.ring->find_address(view.address);
}

api::Problem too_many_keys(std::string_view member) {
  return {.code = api::Code::overloaded,
          .detail = std::string(member) + " has " + std::to_string(limits::placed_keys) +
                    " pinned keys, which is the limit",
          .remedy = "Shorten the routes' `pin` time, or add hosts."};
}

forward::Cluster cluster_of(const Context& context, const ownership::Place& place, int hops) {
  const api::View& view = *context.view;
  const AppState app = view.app.state;
  const bool down = app == AppState::starting || app == AppState::restarting || app == AppState::down;
  forward::Cluster cluster{.ring_version = view.ring->version(),
                           .joined = view.phase != api::Phase::joining,
                           .app_unavailable = context.restart_queue->holding() || (down && view.app.required),
                           .owner = {place.member.name, place.member.address},
                           .is_holder = place.rule == ownership::Place::Rule::holder,
                           .awaits_handover = place.awaits_handover,
                           .stands_in = place.rule == ownership::Place::Rule::stand_in};
  // While this node joins, it cannot tell whether an owner exists, so its own clients always wait for one.
  const bool entry_is_joining = !cluster.joined && hops == 0;
  if (entry_is_joining || ((!cluster.joined || view.ring->servers().empty()) && expects_owner(view)))
    cluster.owner_until = context.owner_until;
  if (!view.has_joined)  // the process exits at join_deadline, so fail waiting requests earlier
    cluster.owner_until = std::min(cluster.owner_until, view.join_deadline - limits::wait_margin);
  return cluster;
}

}  // namespace ringside::worker

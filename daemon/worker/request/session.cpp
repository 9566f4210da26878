// Requests of a session (routes/session.hpp) go to the member where the session began, as long as that member
// serves them. After that the session's id is the key, so all later requests reach the same new member.
//
// Requests for a key that stays go to its holder in the same way (held_keys.hpp), and follow the ring later.
#include <algorithm>
#include <iterator>

#include "daemon/api/view.hpp"
#include "daemon/dapr/actor_name.hpp"
#include "daemon/ring/hash.hpp"
#include "daemon/worker/held_keys.hpp"
#include "daemon/worker/request/cluster.hpp"
#include "daemon/worker/request/incoming_request.hpp"

namespace ringside::worker {
namespace {

const api::SessionMark* find_session_mark(const api::View& view, std::string_view mark) {
  const auto found = std::ranges::lower_bound(view.session_marks, mark, {}, &api::SessionMark::mark);
  return found != view.session_marks.end() && found->mark == mark ? &*found : nullptr;
}

// An app that has not been probed yet may still have its sessions, because ringside may have restarted alone.
bool is_missing(const api::AppView& app) {
  return app.required &&
         (app.state == api::AppState::down || (app.state == api::AppState::starting && !app.reason.empty()));
}

// A member that leaves serves its sessions and the keys that it holds until it has drained.
bool serves_what_it_has(const api::MemberView& member, const api::View& view) {
  if (member.self) return !api::has_drained(view.drain) && !is_missing(view.app);
  const bool there = reachable(member.status);
  const bool leaves = member.status == ringpop::Status::leave && !member.silent &&
                      (member.app == api::MemberApp::up || member.app == api::MemberApp::unknown);
  return there || leaves;
}

// No other member can hold a key that this node has owned in all rings since the members last reported.
bool knows_holder(const api::View& view, std::string_view key) {
  return std::ranges::all_of(view.holder_rings, [&](const ring::SnapshotPtr& ring) {
    const auto owner = ring == nullptr ? std::nullopt : ring->owner(key);
    return owner && ring->server(*owner).address == view.address;
  });
}

std::string session_key(std::string_view id) {
  return "session " + std::to_string(ring::fingerprint32(id));
}

}  // namespace

void IncomingRequest::find_session(Context& context, const Client& client) {
  const routes::Session& session = *route->rule.session;
  const api::View& view = *context.view;
  passport.keyless = true;
  passport.session = session;
  const auto ids = routes::session_ids(head.get(), session);
  session_id = ids.empty() ? std::string_view() : ids.front().id;
  if (!find_session_host(view, ids) && view.phase == api::Phase::joining)
    for (const auto& id : ids) unknown_marks_.push_back(routes::join_mark(id));
  // New sessions of one connection begin at the same member: a page loads its parts before it has the cookie.
  passport.stays = !session_id.empty();
  key = session_id.empty() ? "session of " + std::to_string(client.number) : session_key(session_id);
}

void IncomingRequest::hide_marks(const routes::Table& table) {
  sessions = table.sessions();
  if (sessions.empty()) return;
  for (const routes::Session& session : sessions)
    std::ranges::copy(routes::session_ids(head.get(), session), std::back_inserter(sent_ids));
  session_values_.clear();
  routes::remove_own_cookies(head.get(), sessions, session_values_);
  routes::remove_marks(head.get(), sessions, session_values_);
}

bool IncomingRequest::find_session_host(const api::View& view, std::span<const routes::MarkedId> ids) {
  for (const auto& [id, mark] : ids) {
    const api::SessionMark* named = mark.empty() ? nullptr : find_session_mark(view, mark);
    const api::MemberView* member = named == nullptr ? nullptr : api::find_member(view, named->name);
    if (member == nullptr || !serves_what_it_has(*member, view)) continue;
    session_host = member->name;
    session_id = id;
    find_node(view, member->name);
    return true;
  }
  return false;
}

bool IncomingRequest::find_session_host_again(const api::View& view) {
  if (unknown_marks_.empty() || view.phase == api::Phase::joining) return false;
  const auto texts = std::exchange(unknown_marks_, {});
  std::vector<routes::MarkedId> ids;
  for (const std::string& text : texts) ids.push_back(routes::split_mark(text));
  if (!find_session_host(view, ids)) return false;
  key = session_key(session_id);
  return true;
}

void IncomingRequest::follow_detour(const api::View& view) {
  if (!passport.session || passport.node.empty() || passport.hops != 1) return;
  const api::MemberView* const host = api::find_member(view, passport.node);
  if (host != nullptr && serves_what_it_has(*host, view)) find_node(view, host->name);
}

void IncomingRequest::leave_session_host() {
  session_host.clear();
  node.clear();
  node_address.clear();
  here_only = false;
}

// The reminders and the activation of an actor follow the ring, so its calls do, too.
bool IncomingRequest::visits(const Context& context) const {
  return context.held_keys->was_used() && !passport.stays && follows_ring() && other_app.empty() &&
         keeps_state(context) && !(context.actors != nullptr && dapr::is_actor(key));
}

void IncomingRequest::find_holder(const Context& context, Instant now, forward::Cluster& cluster) const {
  const api::View& view = *context.view;
  const auto owner = view.ring->owner(key);
  const std::string_view owner_address = owner ? view.ring->server(*owner).address : std::string_view();
  const HeldKeys::Holder holder =
      stays() ? context.held_keys->find(key, now) : context.held_keys->peek(key, now);
  const api::MemberView* member = api::find_member(view, holder.here ? view.name : holder.member);
  const bool app_is_there =
      view.app.state == api::AppState::up || view.app.state == api::AppState::restarting;
  const bool serves =
      member != nullptr && serves_what_it_has(*member, view) && (!holder.here || app_is_there);
  if (serves && member->address != owner_address)
    cluster.holder = {member->name, member->address};
  else if (!serves && owner_address == view.address)
    cluster.holder_unknown = !knows_holder(view, key);
}

bool stays_elsewhere(const Context& context, std::string_view key) {
  const std::string holder = context.held_keys->peek(key, Clock::now()).member;
  const api::MemberView* const member = holder.empty() ? nullptr : api::find_member(*context.view, holder);
  return member != nullptr && serves_what_it_has(*member, *context.view);
}

void IncomingRequest::find_former_owner(const Context& context, forward::Cluster& cluster) const {
  const api::View& view = *context.view;
  if (view.holder_rings.size() == 1 && view.holder_rings.front() == view.ring) return;
  const auto owner = view.ring->owner(key);
  cluster.holder_unknown =
      owner && view.ring->server(*owner).address == view.address && !knows_holder(view, key);
}

// A session counts from the response that sets its id, or from the first request that has one.
void count_session(const Context& context, const IncomingRequest& request, const http::ResponseHead& head,
                   std::uint32_t key_hash) {
  const auto& sessions = context.all_metrics.sessions;
  const Instant now = Clock::now();
  const auto id = routes::new_session_id(head, *request.passport.session);
  const bool ended = request.http().method == "DELETE" && head.status / 100 == 2;
  if (ended && request.is_of_session_here())
    sessions.end(key_hash);
  else if (!id.empty())
    sessions.touch(ring::fingerprint32(session_key(id)), now);
  else if (request.is_of_session_here())
    sessions.touch(key_hash, now);
}

void mark_session(Context& context, IncomingRequest& request, http::ResponseHead& head, std::string_view host,
                  routes::Store& store) {
  if (request.sessions.empty()) return;
  const std::string_view mark = api::session_mark_of(*context.view, host);
  if (mark.empty()) return;
  const auto& of_route = request.route->rule.session;
  // Other routes do not lead to a session's host, so an id that their response only repeats keeps its host.
  for (const routes::Session& other : request.sessions)
    if (!of_route || !routes::share_ids(other, *of_route))
      routes::add_marks(head, other, mark, store, request.sent_ids);
  if (!of_route) return;
  const routes::Session& session = *of_route;
  const auto marked = routes::add_marks(head, session, mark, store);
  const bool own =
      session.source == routes::Session::Source::own_cookie || marked == routes::Marked::too_long;
  if (!own || request.session_host == host) return;
  if (request.session_id.empty()) request.session_id = std::to_string(context.rng.next());
  const bool secure = request.passport.secured || is_forwarded_from_tls(request.http());
  routes::set_own_cookie(head, session, request.session_id, mark, secure, store);
}

}  // namespace ringside::worker

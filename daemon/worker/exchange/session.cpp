// Requests of a session (routes/session.hpp) go to the member where the session began, as long as that member
// serves them. After that the session's id is the key, so all later requests reach the same new member.
#include <algorithm>
#include <iterator>

#include "daemon/api/view.hpp"
#include "daemon/ring/hash.hpp"
#include "daemon/worker/exchange/incoming_request.hpp"

namespace ringside::worker {
namespace {

const api::SessionMark* find_session_mark(const api::View& view, std::string_view mark) {
  const auto found = std::ranges::lower_bound(view.session_marks, mark, {}, &api::SessionMark::mark);
  return found != view.session_marks.end() && found->mark == mark ? &*found : nullptr;
}

}  // namespace

std::string session_key(std::string_view id) {
  return "session " + std::to_string(ring::fingerprint32(id));
}

void IncomingRequest::find_session(Context& context, const Client& client) {
  const routes::Session& session = *route->rule.session;
  const api::View& view = *context.view;
  metadata.keyless = true;
  metadata.session = session;
  const auto ids = routes::session_ids(head.get(), session);
  session_id = ids.empty() ? std::string_view() : ids.front().id;
  if (!find_session_host(view, ids) && view.phase == api::Phase::joining)
    for (const auto& id : ids) unknown_marks_.push_back(routes::join_mark(id));
  // New sessions of one connection share a key, because a browser sends several requests before it has the
  // cookie, and they must all reach the same member.
  metadata.stays = !session_id.empty();
  begins = session_id.empty();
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
    if (member == nullptr || !api::still_serves(view, *member)) continue;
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

// Relays the request to the session's host, for a peer that cannot reach that host itself.
void IncomingRequest::follow_detour(const api::View& view) {
  if (!metadata.session || metadata.node.empty() || metadata.hops != 1) return;
  const api::MemberView* const host = api::find_member(view, metadata.node);
  if (host != nullptr && api::still_serves(view, *host)) find_node(view, host->name);
}

void IncomingRequest::leave_session_host() {
  session_host.clear();
  node.clear();
  node_address.clear();
  here_only = false;
}

}  // namespace ringside::worker

// The stage for routes with sessions (routes/session.hpp). The entry node marks each session id in a
// response, on any route, with the member whose app has created it. That member counts its sessions, because
// a drain waits for them. exchange/session.cpp finds the member for a request that has an id.
#pragma once

#include "daemon/worker/exchange/http_exchange.hpp"

namespace ringside::worker {

class SessionStage final : public Stage {
 public:
  using Stage::Stage;

  void on_facts(forward::Facts& facts) override {
    if (request_.session_host.empty()) return;
    const api::MemberView* const host = api::find_member(*context_.view, request_.session_host);
    if (host != nullptr && !host->self && reachable(host->status)) facts.cluster.host_address = host->address;
  }

  Next on_action(const forward::Action&) override {
    if (!request_.session_host.empty() && !forwarding_.routing().sticks()) request_.leave_session_host();
    return Next::go;
  }

  Next on_response(Response& response) override {
    const bool at_app = forwarding_.at_app();
    if (request_.metadata.session && at_app && !is_refusal(response.head.status)) count(response.head);
    const bool is_own_error = !at_app && api::find_row(response.notes.error) != nullptr;
    if (!request_.sessions.empty() && !is_own_error) mark(response);
    return Next::go;
  }

 private:
  // Updates this node's set of active sessions, which a drain waits for. A successful DELETE ends a session.
  // Refused requests do not count, or any client could delay a drain.
  void count(const http::ResponseHead& head) const {
    const auto& sessions = context_.all_metrics.sessions;
    const std::uint32_t key_hash = forwarding_.routing().key_hash();
    const auto id = routes::new_session_id(head, *request_.metadata.session);
    const bool ended = request_.http().method == "DELETE" && head.status / 100 == 2;
    if (ended && request_.is_of_session_here())
      sessions.end(key_hash);
    else if (!id.empty())
      sessions.touch(ring::fingerprint32(session_key(id)), Clock::now());
    else if (request_.is_of_session_here())
      sessions.touch(key_hash, Clock::now());
  }

  void mark(Response& response) {
    const std::string_view host = response.served_by, mark = api::session_mark_of(*context_.view, host);
    if (mark.empty()) return;
    const auto& of_route = request_.route->rule.session;
    // The response may also set session ids of other routes. An id that the client sent keeps its old mark.
    for (const routes::Session& other : request_.sessions)
      if (!of_route || !routes::share_ids(other, *of_route))
        routes::add_marks(response.head, other, mark, response.values, request_.sent_ids);
    if (!of_route) return;

    const auto marked = routes::add_marks(response.head, *of_route, mark, response.values);
    const bool own =
        of_route->source == routes::Session::Source::own_cookie || marked == routes::Marked::too_long;
    if (!own || request_.session_host == host) return;
    if (request_.session_id.empty()) request_.session_id = std::to_string(context_.rng.next());
    const bool secure = request_.metadata.secured || is_forwarded_from_tls(request_.http());
    routes::set_own_cookie(response.head, *of_route, request_.session_id, mark, secure, response.values);
  }
};

}  // namespace ringside::worker

// The stage for routes with sessions (routes/session.hpp). On any route, the entry member appends a suffix to
// each session id in a response, to record which member's app created the session. That member (the session's
// host) counts its sessions, because a drain waits for them.
//
// Requests of a session go to the member where the session began, as long as that member
// serves them. After that the session's id is the key, so all later requests reach the same new member.
//
// The entry member is the one that received the request from the client. A drain is a graceful shutdown. A
// stage is request middleware. A view is a snapshot of the cluster's members and hash ring.
#pragma once

#include "daemon/ring/hash.hpp"
#include "daemon/worker/exchange/http_exchange.hpp"

namespace ringside::worker {

class SessionStage final : public Stage {
 public:
  using Stage::Stage;

  // Call for a client's request that matches a route, before it is routed.
  void read_session_ids(const Route& wanted, const Client& client) {
    if (wanted.kind == Route::Kind::session) find_session(client);
    hide_session_suffixes(context_.routes.back());
  }
  // Whether the current request must pass through this stage.
  [[nodiscard]] bool is_needed() const { return request_.metadata.session || !session_settings_.empty(); }

  // Repeats the lookup of the session's host, if this node had just started and did not know the other
  // members when the request arrived. Returns true if a host was found.
  [[nodiscard]] bool find_session_host_again(const api::View& view) {
    if (unresolved_ids_.empty() || view.phase == api::Phase::joining) return false;
    const auto texts = std::exchange(unresolved_ids_, {});
    std::vector<routes::SuffixedId> ids;
    for (const std::string& text : texts) ids.push_back(routes::split_suffix(text));
    if (!find_session_host(view, ids)) return false;
    request_.key = session_key(session_id_);
    return true;
  }

  // Called to collect the inputs of a routing decision.
  void on_facts(forward::Facts& facts) override {
    if (session_host_.empty()) return;
    const api::MemberView* const host = api::find_member(*context_.view, session_host_);
    if (host != nullptr && !host->self && reachable(host->status)) facts.cluster.host_address = host->address;
  }

  // Called before a routing decision is carried out.
  Next on_action(const forward::Action&) override {
    if (!session_host_.empty() && !forwarding_.routing().sticks()) leave_session_host();
    return Next::go;
  }

  Next on_response(Response& response) override {
    const bool at_app = forwarding_.at_app();
    if (request_.metadata.session && at_app && !is_refusal(response.head.status))
      update_active_sessions(response.head);
    const bool is_ringside_error = !at_app && api::find_row(response.notes.error) != nullptr;
    if (!session_settings_.empty() && !is_ringside_error) add_session_suffixes(response);
    return Next::go;
  }

  // Called when the request has ended.
  void on_end() override {
    session_host_.clear();
    session_settings_ = {};
    sent_ids_.clear();
    unresolved_ids_.clear();
  }

 private:
  static const api::SessionSuffix* find_session_suffix(const api::View& view, std::string_view suffix) {
    const auto found =
        std::ranges::lower_bound(view.session_suffixes, suffix, {}, &api::SessionSuffix::suffix);
    return found != view.session_suffixes.end() && found->suffix == suffix ? &*found : nullptr;
  }

  // The key by which the session with this id is routed when its host is gone.
  static std::string session_key(std::string_view id) {
    return "session " + std::to_string(ring::fingerprint32(id));
  }

  void find_session(const Client& client) {
    const routes::Session& session = *request_.route->rule.session;
    const api::View& view = *context_.view;
    request_.metadata.keyless = true;
    request_.metadata.session = session;
    const auto ids = routes::session_ids(request_.head.get(), session);
    session_id_ = ids.empty() ? std::string_view() : ids.front().id;
    if (!find_session_host(view, ids) && view.phase == api::Phase::joining)
      for (const auto& id : ids) unresolved_ids_.push_back(routes::join_suffix(id));
    // New sessions of one connection share a key, because a browser sends several requests before it has the
    // cookie, and they must all reach the same member.
    request_.metadata.uses_pin = !session_id_.empty();
    request_.seeks_capacity = session_id_.empty();
    request_.key =
        session_id_.empty() ? "session of " + std::to_string(client.number) : session_key(session_id_);
  }

  // Removes the suffixes and ringside's own cookies from the request, so that the app sees its original ids.
  void hide_session_suffixes(const routes::Table& table) {
    session_settings_ = table.sessions();
    if (session_settings_.empty()) return;
    for (const routes::Session& session : session_settings_)
      std::ranges::copy(routes::session_ids(request_.head.get(), session), std::back_inserter(sent_ids_));
    header_storage_.clear();
    routes::remove_own_cookies(request_.head.get(), session_settings_, header_storage_);
    routes::remove_suffixes(request_.head.get(), session_settings_, header_storage_);
  }

  // Directs the request to the first member that an id's session suffix names and that is still serving.
  // Returns false if there is none.
  [[nodiscard]] bool find_session_host(const api::View& view, std::span<const routes::SuffixedId> ids) {
    for (const auto& [id, suffix] : ids) {
      const api::SessionSuffix* named = suffix.empty() ? nullptr : find_session_suffix(view, suffix);
      const api::MemberView* member = named == nullptr ? nullptr : api::find_member(view, named->name);
      if (member == nullptr || !api::still_serves(view, *member)) continue;
      session_host_ = member->name;
      session_id_ = id;
      request_.direct_to_member(view, member->name);
      request_.is_sticky = true;
      return true;
    }
    return false;
  }

  // Stops routing to the host, which no longer serves the session. The ring then places the request.
  void leave_session_host() {
    session_host_.clear();
    request_.node.clear();
    request_.node_address.clear();
    request_.here_only = request_.is_sticky = false;
  }

  // Updates this node's set of active sessions, which a drain waits for. A successful DELETE ends a session.
  // Refused requests do not count, or any client could delay a drain.
  void update_active_sessions(const http::ResponseHead& head) const {
    const auto& sessions = context_.all_metrics.sessions;
    const std::uint32_t key_hash = forwarding_.routing().key_hash();
    const auto id = routes::new_session_id(head, *request_.metadata.session);
    const bool ended = request_.http().method == "DELETE" && head.status / 100 == 2;
    if (ended && request_.has_session_here())
      sessions.end(key_hash);
    else if (!id.empty())
      sessions.touch(ring::fingerprint32(session_key(id)), Clock::now());
    else if (request_.has_session_here())
      sessions.touch(key_hash, Clock::now());
  }

  void add_session_suffixes(Response& response) {
    const std::string_view host = response.served_by, suffix = api::session_suffix_of(*context_.view, host);
    if (suffix.empty()) return;
    const auto& route_session = request_.route->rule.session;
    // The response may also set session ids of other routes. An id that the client sent keeps its old suffix.
    for (const routes::Session& other : session_settings_)
      if (!route_session || !routes::share_ids(other, *route_session))
        routes::add_suffixes(response.head, other, suffix, response.values, sent_ids_);
    if (!route_session) return;

    const auto suffix_result = routes::add_suffixes(response.head, *route_session, suffix, response.values);
    const bool needs_own_cookie = route_session->source == routes::Session::Source::own_cookie ||
                                  suffix_result == routes::SuffixResult::too_long;
    if (!needs_own_cookie || session_host_ == host) return;
    if (session_id_.empty()) session_id_ = std::to_string(context_.rng.next());
    const bool secure = request_.metadata.secured || is_forwarded_from_tls(request_.http());
    routes::set_own_cookie(response.head, *route_session, session_id_, suffix, secure, response.values);
  }

  // The following fields are set only at the entry member.
  std::string session_host_, session_id_;  // session_host_ is the member that has the session; empty: none
  std::span<const routes::Session> session_settings_;  // the session settings of all routes
  std::vector<routes::SuffixedId> sent_ids_;           // the session ids that the client has sent
  std::vector<std::string> unresolved_ids_;  // ids with suffixes, looked up once this node has joined
  routes::Store header_storage_;             // storage for rewritten request header values
};

}  // namespace ringside::worker

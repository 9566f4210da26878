// The stage for routes with sessions (routes/session.hpp). On any route, the entry member appends a suffix to
// each session id in a response, to record which member's app created the session. That member (the session's
// host) counts its sessions, because a drain waits for them.
//
// Requests of a session go to the member where the session began, as long as that member
// serves them. After that the session's id is the key, so all later requests reach the same new member.
//
// The entry member is the one that received the request from the client. A drain is a graceful shutdown.
#pragma once

#include "daemon/ring/hash.hpp"
#include "daemon/worker/exchange/http_exchange.hpp"

namespace ringside::worker {

class SessionStage final : public Stage {
 public:
  using Stage::Stage;

  // Call for a client's request that matches a route, before it is routed.
  void read_ids(const Route& wanted, const Client& client) {
    if (wanted.kind == Route::Kind::session) find_session(client);
    hide_session_suffixes(context_.routes.back());
  }
  [[nodiscard]] bool is_needed() const { return request_.metadata.session || !sessions_.empty(); }

  // Repeats the lookup of the session's host, if this node had just started and did not know the other
  // members when the request arrived. Returns true if a host was found.
  [[nodiscard]] bool find_session_host_again(const api::View& view) {
    if (unresolved_ids_.empty() || view.phase == api::Phase::joining) return false;
    const auto texts = std::exchange(unresolved_ids_, {});
    std::vector<routes::SuffixedId> ids;
    for (const std::string& text : texts) ids.push_back(routes::split_suffix(text));
    if (!find_session_host(view, ids)) return false;
    request_.key = session_key(id_);
    return true;
  }

  void on_facts(forward::Facts& facts) override {
    if (host_.empty()) return;
    const api::MemberView* const host = api::find_member(*context_.view, host_);
    if (host != nullptr && !host->self && reachable(host->status)) facts.cluster.host_address = host->address;
  }

  Next on_action(const forward::Action&) override {
    if (!host_.empty() && !forwarding_.routing().sticks()) leave_session_host();
    return Next::go;
  }

  Next on_response(Response& response) override {
    const bool at_app = forwarding_.at_app();
    if (request_.metadata.session && at_app && !is_refusal(response.head.status)) count(response.head);
    const bool is_own_error = !at_app && api::find_row(response.notes.error) != nullptr;
    if (!sessions_.empty() && !is_own_error) add_session_suffixes(response);
    return Next::go;
  }

  void on_end() override {
    host_.clear();
    sessions_ = {};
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
    id_ = ids.empty() ? std::string_view() : ids.front().id;
    if (!find_session_host(view, ids) && view.phase == api::Phase::joining)
      for (const auto& id : ids) unresolved_ids_.push_back(routes::join_suffix(id));
    // New sessions of one connection share a key, because a browser sends several requests before it has the
    // cookie, and they must all reach the same member.
    request_.metadata.uses_pin = !id_.empty();
    request_.seeks_capacity = id_.empty();
    request_.key = id_.empty() ? "session of " + std::to_string(client.number) : session_key(id_);
  }

  // Removes the suffixes and ringside's own cookies from the request, so that the app sees its original ids.
  void hide_session_suffixes(const routes::Table& table) {
    sessions_ = table.sessions();
    if (sessions_.empty()) return;
    for (const routes::Session& session : sessions_)
      std::ranges::copy(routes::session_ids(request_.head.get(), session), std::back_inserter(sent_ids_));
    values_.clear();
    routes::remove_own_cookies(request_.head.get(), sessions_, values_);
    routes::remove_suffixes(request_.head.get(), sessions_, values_);
  }

  // Directs the request to the first member that an id's session suffix names and that is still serving.
  // Returns false if there is none.
  [[nodiscard]] bool find_session_host(const api::View& view, std::span<const routes::SuffixedId> ids) {
    for (const auto& [id, suffix] : ids) {
      const api::SessionSuffix* named = suffix.empty() ? nullptr : find_session_suffix(view, suffix);
      const api::MemberView* member = named == nullptr ? nullptr : api::find_member(view, named->name);
      if (member == nullptr || !api::still_serves(view, *member)) continue;
      host_ = member->name;
      id_ = id;
      request_.find_node(view, member->name);
      request_.is_sticky = true;
      return true;
    }
    return false;
  }

  // Stops routing to the host, which no longer serves the session. The ring then places the request.
  void leave_session_host() {
    host_.clear();
    request_.node.clear();
    request_.node_address.clear();
    request_.here_only = request_.is_sticky = false;
  }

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

  void add_session_suffixes(Response& response) {
    const std::string_view host = response.served_by, suffix = api::session_suffix_of(*context_.view, host);
    if (suffix.empty()) return;
    const auto& of_route = request_.route->rule.session;
    // The response may also set session ids of other routes. An id that the client sent keeps its old suffix.
    for (const routes::Session& other : sessions_)
      if (!of_route || !routes::share_ids(other, *of_route))
        routes::add_suffixes(response.head, other, suffix, response.values, sent_ids_);
    if (!of_route) return;

    const auto marked = routes::add_suffixes(response.head, *of_route, suffix, response.values);
    const bool own =
        of_route->source == routes::Session::Source::own_cookie || marked == routes::SuffixResult::too_long;
    if (!own || host_ == host) return;
    if (id_.empty()) id_ = std::to_string(context_.rng.next());
    const bool secure = request_.metadata.secured || is_forwarded_from_tls(request_.http());
    routes::set_own_cookie(response.head, *of_route, id_, suffix, secure, response.values);
  }

  // The following fields are set only at the entry member.
  std::string host_, id_;                      // host_ is the member that has the session; empty: none
  std::span<const routes::Session> sessions_;  // the session settings of all routes
  std::vector<routes::SuffixedId> sent_ids_;   // the session ids that the client has sent
  std::vector<std::string> unresolved_ids_;    // ids with suffixes, looked up once this node has joined
  routes::Store values_;                       // storage for rewritten request header values
};

}  // namespace ringside::worker

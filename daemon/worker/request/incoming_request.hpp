// What is asked for: the head of a request without the fields of its connection, the key or the member that
// it names, and what its route and its caller want done with it. Reused from one request of a connection to
// the next: once its memory has grown, a request allocates nothing here.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "daemon/api/problem.hpp"
#include "daemon/forward/routing.hpp"
#include "daemon/state/table.hpp"
#include "daemon/worker/context.hpp"
#include "daemon/worker/request/fields.hpp"
#include "daemon/worker/request/forwarded.hpp"
#include "daemon/worker/request/own_request.hpp"
#include "daemon/worker/request/route.hpp"

namespace ringside::worker {

struct IncomingRequest {
  // Each takes another request. The views of the head are needed only during the call.
  void from_client(Context&, const http::RequestHead&, const Route&, const Client&);
  void from_peer(const http::RequestHead&);
  // Forwarded by a ringpop-node at `sender`, whose client's fields it has. `key_text` may be empty.
  void from_ringpop(Context&, const http::RequestHead&, std::string key_text, std::string sender,
                    Instant deadline);
  void from_node(Context&, const OwnRequest&);

  // Until the response head has to come, counted from the last piece of the body.
  [[nodiscard]] Millis response_time(const Context&) const;
  // The caller has said how long it waits. Then the time counts from the start.
  [[nodiscard]] bool is_limited() const { return passport.timeout > Millis::zero(); }
  // How often the request is repeated if it may have run. What a peer says is left of the route's or the
  // configuration's number and of the caller's.
  [[nodiscard]] int retries(const Context&) const;
  // It is held, or a read without a time limit. Repeated, it could lose some news.
  [[nodiscard]] bool waits_for_news(const Context&) const;
  [[nodiscard]] bool is_event_stream() const;  // the client asks for one
  // It is for the owner of its key, whoever that is.
  [[nodiscard]] bool follows_ring() const { return !here_only && node.empty(); }
  // An app that sends a request on to its own key gets it back, and again. Via shows that if the app passes
  // it on, as proxies do. An app that asks for other keys in turn may come by here a few times too.
  [[nodiscard]] bool runs_in_circle(std::string_view own_name) const;
  [[nodiscard]] forward::Subject subject(const Context&, Instant deadline) const;
  // Its key stays at its holder. A session is for its host, and for the holder of its id when that has gone.
  [[nodiscard]] bool stays() const { return passport.stays && follows_ring(); }
  // It goes to the holder of its key, if there is one, though it does not stay itself (held_keys.hpp).
  [[nodiscard]] bool visits(const Context&) const;
  // For a key that stays, and for a visit: who holds it (forward::Cluster). Views into the context's view.
  void find_holder(const Context&, Instant now, forward::Cluster&) const;
  // It has a key, and the state of keys is kept (state.store).
  [[nodiscard]] bool keeps_state(const Context&) const;
  // For a key with state that this node owns: whether a former owner may not know yet that it has moved.
  void find_former_owner(const Context&, forward::Cluster&) const;
  // Why the request cannot be served, as far as this node knows before it looks at the ring.
  [[nodiscard]] std::optional<api::Problem> objection(const api::View&) const;

  [[nodiscard]] const http::RequestHead& http() const { return head.get(); }
  [[nodiscard]] bool is_own() const { return is_own_; }
  [[nodiscard]] bool to_head() const { return http().method == "HEAD"; }

  // --- sessions (routes/session.hpp)
  // Its session is at this node's app.
  [[nodiscard]] bool is_of_session_here() const {
    return passport.session && (!session_host.empty() || !passport.node.empty());
  }
  // From a peer that cannot reach the member of its session: the request goes on to that member.
  void follow_detour(const api::View&);
  // The member of the session does not serve it any more: from now on the session's id is the key.
  void leave_session_host();
  // This node has just started and did not know the other members when the request came: it has to look for the
  // session's host again. True: there is one.
  [[nodiscard]] bool find_session_host_again(const api::View&);

  OwnedHead head;
  Passport passport;
  Overrides overrides;                   // of a client of the API
  std::string key;                       // empty: it is for a member, not for a key
  bool from_member = false;              // another ringside has sent it
  bool here_only = false;                // for this node's app, whoever owns the key
  std::string node, node_address;        // for the app of that other member; empty: no such
  std::string other_app;                 // for the ringside of that app (dapr.apps); empty: no such
  const routes::Entry* route = nullptr;  // that it came by; null: none, or it came from another member
  std::string path_prefix;               // of the path that the client asked for and the app does not see
  std::optional<state::Seen> state;  // of its key, once it runs at this node's app; none: no state is kept
  std::uint64_t ticket = 0;          // state::Access, once it runs at this node's app; 0: there are no turns
  state::RepeatId repeat;            // likewise; zero: its answer is not kept
  std::optional<WallTime> alarm;     // the request is the alarm that is due then
  bool actor = false;                // its key is an actor of Dapr, once it runs at this node's app
  std::uint64_t due = 0;             // OwnRequest
  std::string session_host, session_id;  // at the entry: the member of its session; empty: a new one
  // At the entry: the sessions of all routes, and the ids that the client has sent for them (views into `head`).
  std::span<const routes::Session> sessions;
  std::vector<routes::MarkedId> sent_ids;

 private:
  void clear();
  void take_state_call();
  void find_node(const api::View&, const std::string& name);
  void find_session(Context&, const Client&);
  void hide_marks(const routes::Table&);
  // Of the first of these ids whose member serves the session.
  [[nodiscard]] bool find_session_host(const api::View&, std::span<const routes::MarkedId>);
  // The callback of the app that it would reach without the right to; nullptr: none.
  [[nodiscard]] const routes::Callback* forbidden_callback(const api::View&) const;
  [[nodiscard]] bool is_held() const;
  [[nodiscard]] forward::Place place(const api::View&) const;
  [[nodiscard]] std::optional<api::Problem> node_trouble(const api::View&) const;

  bool is_own_ = false;  // this node has made it (from_node)
  // Memory for values in `head`.
  ForwardedStore forwarded_;
  routes::Store session_values_;
  std::vector<std::string>
      unknown_marks_;  // ids of the session, while this node does not know the members yet
  std::string target_, traceparent_;
};

// What the fields of a session's id say in the head of an app's response.
void count_session(const Context&, const IncomingRequest&, const http::ResponseHead&, std::uint32_t key_hash);
// Marks the ids that the client gets with the member whose app has answered. For the response to a request that came by
// any route, with or without a session.
void mark_session(Context&, IncomingRequest&, http::ResponseHead&, std::string_view host, routes::Store&);

}  // namespace ringside::worker

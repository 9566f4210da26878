// A parsed request: its head without hop-by-hop fields, the key or member that it names, and the options of
// its route and its caller. Consecutive requests of a connection reuse the object, so it stops allocating
// once its buffers have grown.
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
  // Each of these loads a new request. The head's views are needed only during the call.
  void from_client(Context&, const http::RequestHead&, const Route&, const Client&);
  void from_peer(const http::RequestHead&);
  // Forwarded by the ringpop-node at `sender`, with its client's fields. `key_text` may be empty.
  void from_ringpop(Context&, const http::RequestHead&, std::string key_text, std::string sender,
                    Instant deadline);
  void from_node(Context&, const OwnRequest&);

  // The timeout for the response head, counted from the last piece of the body.
  [[nodiscard]] Millis response_time(const Context&) const;
  // Whether the caller has set a timeout. That timeout counts from the start of the request.
  [[nodiscard]] bool is_limited() const { return passport.timeout > Millis::zero(); }
  // How often the request is retried if it may have run. A peer sends the remaining number, which already
  // reflects the limit of the route or configuration and that of the caller.
  [[nodiscard]] int retries(const Context&) const;
  // Whether the request is held, or is a read without a timeout. A retry of it could lose events.
  [[nodiscard]] bool waits_for_news(const Context&) const;
  [[nodiscard]] bool is_event_stream() const;  // the client requests an event stream
  // Whether the request is for the current owner of its key rather than for a specific member.
  [[nodiscard]] bool follows_ring() const { return !here_only && node.empty(); }
  // Detects a loop: an app that forwards a request to its own key receives it endlessly. Via shows that if
  // the app passes it on, as proxies do. A chain of calls to other keys may also pass this node a few times.
  [[nodiscard]] bool runs_in_circle(std::string_view own_name) const;
  [[nodiscard]] forward::Subject subject(const Context&, Instant deadline) const;
  // Whether the key stays at its holder. A session goes to its host or, if that is gone, to its id's holder.
  [[nodiscard]] bool stays() const { return passport.stays && follows_ring(); }
  // Whether the request goes to its key's holder, if any, without being part of the stay (held_keys.hpp).
  [[nodiscard]] bool visits(const Context&) const;
  // Sets the holder in forward::Cluster, for a key that stays or a visit. It points into the context's view.
  void find_holder(const Context&, Instant now, forward::Cluster&) const;
  // Whether the request has a key and the state of keys is stored (state.store).
  [[nodiscard]] bool keeps_state(const Context&) const;
  // For a key with state that this node owns: whether a former owner may not know yet that it has moved.
  void find_former_owner(const Context&, forward::Cluster&) const;
  // Returns why the request cannot be served, as far as this node knows before the ring lookup.
  [[nodiscard]] std::optional<api::Problem> objection(const api::View&) const;

  [[nodiscard]] const http::RequestHead& http() const { return head.get(); }
  [[nodiscard]] bool is_own() const { return is_own_; }
  [[nodiscard]] bool to_head() const { return http().method == "HEAD"; }

  // --- sessions (routes/session.hpp)
  // Whether the request's session is at this node's app.
  [[nodiscard]] bool is_of_session_here() const {
    return passport.session && (!session_host.empty() || !passport.node.empty());
  }
  // Relays the request to the session's host, for a peer that cannot reach that host itself.
  void follow_detour(const api::View&);
  // Called when the host no longer serves the session. From then on the session's id is the key.
  void leave_session_host();
  // Repeats the lookup of the session's host, if this node had just started and did not know the other
  // members when the request arrived. Returns true if a host was found.
  [[nodiscard]] bool find_session_host_again(const api::View&);

  OwnedHead head;
  Passport passport;
  Overrides overrides;                   // of a client of the API
  std::string key;                       // empty: the request is for a member, not for a key
  bool from_member = false;              // another ringside has sent it
  bool here_only = false;                // for this node's app, regardless of the key's owner
  std::string node, node_address;        // the other member whose app it is for; empty: none
  std::string other_app;                 // the app (dapr.apps) whose ringside it is for; empty: none
  const routes::Entry* route = nullptr;  // the matched route; null: none, or sent by another member
  std::string path_prefix;               // prefix of the client's path that the app does not see
  std::optional<state::Seen> state;      // the key's state, once it runs at this node's app; nullopt: none
  std::uint64_t ticket = 0;       // state::Access, once it runs at this node's app; 0: there are no turns
  state::RepeatId repeat;         // likewise; zero: its response is not stored
  std::optional<WallTime> alarm;  // if the request is an alarm: its due time
  bool actor = false;             // its key is an actor of Dapr, once it runs at this node's app
  std::uint64_t due = 0;          // see OwnRequest::due
  std::string session_host, session_id;  // at the entry node: the session's host; empty: a new session
  // At the entry node: the sessions of all routes, and the client's ids for them (views into `head`).
  std::span<const routes::Session> sessions;
  std::vector<routes::MarkedId> sent_ids;

 private:
  void clear();
  void take_state_call();
  void find_node(const api::View&, const std::string& name);
  void find_session(Context&, const Client&);
  void hide_marks(const routes::Table&);
  // Selects the host of the first of these ids whose member still serves the session.
  [[nodiscard]] bool find_session_host(const api::View&, std::span<const routes::MarkedId>);
  // Returns the app's callback that the request would reach without permission; nullptr: none.
  [[nodiscard]] const routes::Callback* forbidden_callback(const api::View&) const;
  [[nodiscard]] bool is_held() const;
  [[nodiscard]] forward::Place place(const Context&) const;
  [[nodiscard]] std::optional<api::Problem> node_trouble(const api::View&) const;

  bool is_own_ = false;  // created by this node (from_node)
  // Memory for values in `head`.
  ForwardedStore forwarded_;
  routes::Store session_values_;
  std::vector<std::string>
      unknown_marks_;  // ids of the session, while this node does not know the members yet
  std::string target_, traceparent_;
};

// Updates the count of sessions from the session id fields in the head of an app's response.
void count_session(const Context&, const IncomingRequest&, const http::ResponseHead&, std::uint32_t key_hash);
// Marks the session ids in a response with the member whose app has responded. Applies to requests of any
// route, with or without a session.
void mark_session(Context&, IncomingRequest&, http::ResponseHead&, std::string_view host, routes::Store&);

}  // namespace ringside::worker

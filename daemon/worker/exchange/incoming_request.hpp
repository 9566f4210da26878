// A parsed request: its headers (without the hop-by-hop ones), the key or member that it is addressed to, and
// the options of its route and caller. Consecutive requests on a connection reuse the object, so it stops
// allocating once its buffers have grown. Data that only one feature needs belongs in that feature's stage
// (Stage::on_source).
//
// A turn is the exclusive right to handle a request for a key. A delivery is a request that ringside has
// stored and retries until it succeeds, such as a message or an alarm. A pin keeps a key on the member whose
// app serves it (the pin holder), even if the hash ring names another owner. The adapter serves the API of
// another runtime, so that apps written for it can use keys. A stage is request middleware. A view is a
// snapshot of the cluster's members and hash ring.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "daemon/api/problem.hpp"
#include "daemon/forward/request.hpp"
#include "daemon/worker/exchange/context.hpp"
#include "daemon/worker/request/fields.hpp"
#include "daemon/worker/request/route.hpp"

namespace ringside::worker {

// A request that this node generates for a key, for example because a timer is due.
struct OwnRequest {
  std::string_view key{}, method{}, target{};
  std::string_view body{};              // from_node() reads only its size
  std::string_view type{};              // Content-Type; empty: none
  std::array<http::Field, 3> fields{};  // extra headers; those with an empty value are omitted
  // Ringside-* headers that only a feature's stages read. Those with an empty value are omitted.
  std::array<http::Field, 8> feature_fields{};
  // Set if the request is a delivery that `key` has stored: its id, its receiving and sending keys, and the
  // traceparent to link to. `sender` is empty unless a turn has sent it.
  std::string_view delivery{}, receiver{}, sender{}, link{};
  std::uint64_t timer = 0;          // the adapter's timer id; 0: none
  std::optional<Millis> timeout{};  // nullopt: use forward.timeout
  // How long to wait for a busy app. Overrides forward.queue_wait if it is longer.
  Millis slot_wait{};
  // The key has moved to another member, and this node can't hand it over until this request ends.
  bool completes_move = false;
  bool here_only = false;      // served on this node, regardless of the key's owner
  bool is_state_call = false;  // an API call that ringside handles without the app
  bool is_long_poll = false;   // may wait for events indefinitely
  std::string_view node{};     // the name of the target member; used instead of `key`

  // Whether this is a stored request, such as an alarm, that `key` sends to itself rather than to another
  // key.
  [[nodiscard]] bool is_own_delivery() const { return !delivery.empty() && receiver == key; }
};

// Something that has happened on a connection that a feature holds for the app. The feature tells the app
// about it with a request, and decides itself what becomes of the response.
struct ConnectionEvent {
  obs::RequestKind kind;
  std::string_view connection;  // identifies it in the access log; may be empty
  std::array<std::pair<std::string_view, std::string_view>, 2> span_attributes;
};

struct IncomingRequest {
  // Each from_*() function loads a new request. The head is copied, so it need not outlive the call.
  void from_client(Context&, const http::RequestHead&, const Route&, const Client&);
  void from_peer(const Context&, const http::RequestHead&);
  // Loads a request that the ringpop-node at `sender` has forwarded for a client. `key_text` may be empty.
  void from_ringpop(Context&, const http::RequestHead&, std::string key_text, std::string sender,
                    Instant deadline);
  void from_node(Context&, const OwnRequest&);

  // The timeout for the response headers, measured from the last piece of the request body.
  [[nodiscard]] Millis response_time(const Context&) const;
  // Whether the caller has set a timeout. That timeout is measured from the start of the request.
  [[nodiscard]] bool has_caller_timeout() const { return metadata.timeout > Millis::zero(); }
  // Whether this is a long poll, an event stream or a read without a timeout. These aren't retried if they
  // may have run.
  [[nodiscard]] bool waits_for_events(const Context&) const;
  [[nodiscard]] bool is_event_stream() const;  // whether the client asks for an event stream
  // Whether the request is for the current owner of its key rather than for a specific member.
  [[nodiscard]] bool follows_ring() const { return !here_only && node.empty(); }
  // Whether Via lists this node so many times that the request must be in a forwarding loop. A few
  // occurrences are normal when an app calls other keys. A loop through the app is detected only if the app
  // passes Via on.
  [[nodiscard]] bool is_in_forwarding_loop(std::string_view own_name) const;
  // Resets `forwarding` for this request, with its limits and destination.
  void prepare(forward::Request& forwarding, const Context&, Instant started, bool awaits_continue) const;
  // Whether the route's `pin` option applies to the key. For a sticky session, it applies only after the
  // session's member is gone.
  [[nodiscard]] bool uses_pin() const { return metadata.uses_pin && follows_ring(); }
  [[nodiscard]] bool has_key() const { return !key.empty() && !metadata.keyless; }  // ignores generated keys
  [[nodiscard]] bool has_turns(const Context& context) const { return has_key() && context.view->has_turns; }
  // Whether the sender wants the request served here regardless of who owns its key. Never true for a key
  // with turns, because only one app may serve such a key at a time.
  [[nodiscard]] bool is_unchecked(const Context& context) const {
    return from_member && metadata.check == config::ForwardCheck::none && !has_turns(context);
  }
  // Directs the request to the app of the member `name`, regardless of the ring.
  void direct_to_member(const api::View&, const std::string& name);
  // Returns the reason to reject the request, if any. Covers the checks that can be made before the ring
  // lookup.
  [[nodiscard]] std::optional<api::Problem> validation_error(const api::View&) const;

  [[nodiscard]] const http::RequestHead& http() const { return head.get(); }
  // Whether this node has generated the request itself.
  [[nodiscard]] bool is_own() const { return is_own_; }
  [[nodiscard]] obs::RequestKind kind() const;
  // Whether the request may come from a handler that is calling another key. Any actor call counts, because
  // only the actor's host knows its call chain.
  [[nodiscard]] bool is_call() const {
    return !metadata.callers.empty() || http::find(http().fields, http::Name::actor_chain);
  }
  // Whether the response is to a HEAD request, and so has no body.
  [[nodiscard]] bool to_head() const { return http().method == "HEAD"; }
  [[nodiscard]] bool is_read() const { return http().method == "GET" || to_head(); }
  // Whether the request runs without taking a turn (`turn: none`), and so cannot change the key's state.
  [[nodiscard]] bool observes() const { return metadata.turn == routes::TurnMode::none; }

  // --- API calls that ringside handles without the app (keys/calls.hpp)
  // Whether this is such a call, and not a read.
  [[nodiscard]] bool is_changing_call() const { return metadata.is_state_call && !is_read(); }
  // Whether this is a call whose endpoint has the given property.
  [[nodiscard]] bool calls(bool Endpoint::* property) const {
    return endpoint != nullptr && endpoint->*property;
  }
  // Whether an error with this code also proves that an earlier attempt, which was lost in flight, had no
  // effect.
  [[nodiscard]] bool refuses_all_attempts(api::Code) const;

  // --- requests that features make for the app
  [[nodiscard]] bool is_delivery() const { return !metadata.delivery.empty(); }
  // Whether a response with this status means that the request has failed. A 3xx or 4xx is an ordinary answer for a
  // client, but ringside's own requests need a 2xx.
  [[nodiscard]] bool fails_with(int status) const { return status >= (is_delivery() || event ? 300 : 500); }
  // Returns the value of one of Metadata::feature_fields, or an empty string.
  [[nodiscard]] std::string_view feature_field(std::string_view name) const;

  // --- sessions (routes/session.hpp)
  // Whether the request's sticky session lives on this node's app.
  [[nodiscard]] bool has_session_here() const {
    return metadata.session && (is_sticky || !metadata.node.empty());
  }

  OwnedHead head;             // the request line and headers
  Metadata metadata;          // the values that travel with the request from member to member
  Overrides overrides;        // per-request options of an API client
  std::string key;            // empty: the request is for a member, not for a key
  bool from_member = false;   // forwarded by another ringside
  bool from_ingress = false;  // received from a client on this node's listen.ingress
  bool here_only = false;     // for this node's app, regardless of the key's owner
  // For any member with spare capacity. Only set on the node that received the request from the client.
  bool seeks_capacity = false;
  bool for_other_app = false;      // for another cluster's app, called through the adapter
  std::string node, node_address;  // the remote member that the request is addressed to; empty: none
  bool is_sticky = false;  // fall back to the ring if the member from direct_to_member() stops serving
  const routes::CompiledRule* route = nullptr;  // the matched route; null: none matched, or from_member
  // Null unless this is a call that ringside handles without the app. Also null for an adapter's call that
  // another member has forwarded.
  const Endpoint* endpoint = nullptr;

  // --- set by features, in FeatureWorker::choose_stages()
  std::optional<ConnectionEvent> event;
  // Jobs or events with different flows take turns at the app's slots (forward::SlotPolicy). Only valid in on_source().
  std::string_view flow;
  std::string_view schedule;  // for a delivery that repeats: how often, in words for the key's recent turns
  // The request is expected not to change its key, so it runs without a turn. If it does change the key, it
  // is run again with one.
  bool is_optimistic = false;
  // False commits an API call separately, even if its endpoint would join the calling handler's turn.
  bool may_join_turn = true;

 private:
  void clear();
  // Copies the route's `pin` and `learn` options. `names_key` means that the request contains a key.
  void apply_pin_options(bool names_key);
  void mark_as_state_call(const http::RequestHead& from);
  void find_endpoint(const Context&);
  // Keeps only the features' headers that this request may have.
  void filter_feature_fields(const Context&);
  void relay_to_named_member(const api::View&);
  // Returns the reserved app path that this request is not allowed to call; nullptr if it is allowed.
  [[nodiscard]] const routes::Callback* forbidden_callback(const api::View&) const;
  [[nodiscard]] bool is_long_poll() const;
  [[nodiscard]] int max_retries(const Context&) const;
  // Returns whether the request goes to its key's owner, or prefers or requires this node.
  [[nodiscard]] forward::Place effective_place(const Context&) const;
  [[nodiscard]] std::optional<api::Problem> target_node_error(const api::View&) const;

  bool is_own_ = false;  // created by this node (from_node)
  std::string_view
      forbidden_header_error_;  // EndpointField::misuse of a header that this request must not have
  // Storage for values that `head` and `metadata` point to.
  ForwardedStore forwarded_;
  std::string target_, traceparent_, feature_value_;
};

}  // namespace ringside::worker

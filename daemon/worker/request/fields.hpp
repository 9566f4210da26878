// How headers are rewritten at each hop (proto/spec/forwarding.md, section "Header fields"): which ones are
// removed from a request or response, and which are added for the next ringside, the app and the caller. No
// I/O happens here.
//
// The entry node is the member that the client is connected to. A key's turn is a request's right to use the
// key: exclusive for a write, shared among reads. A pinned key remains on one member (its pin holder) while
// it is in use, even if the ring changes. A state call is an API call, such as /v1/state, that ringside
// serves from the store without the app.
#pragma once

#include <algorithm>
#include <array>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/base/rng.hpp"
#include "daemon/base/time.hpp"
#include "daemon/config/config.hpp"
#include "daemon/forward/routing.hpp"
#include "daemon/routes/session.hpp"
#include "daemon/trace/context.hpp"
#include "daemon/worker/request/client.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

// A request head that owns its bytes, so that an attempt can be retried after the receive buffer is reused.
// Consecutive requests on a connection reuse the object, so it stops allocating once it has grown.
class OwnedHead {
 public:
  void assign(const http::RequestHead& head);
  [[nodiscard]] const http::RequestHead& get() const { return head_; }
  [[nodiscard]] http::RequestHead& get() { return head_; }

 private:
  std::string bytes_;
  http::RequestHead head_;
};

// Asks a member to serve a request that the ring doesn't assign to it. The member may refuse if its load is
// too high (ownership/loads.hpp).
struct Offer {
  bool spills = false;      // true: `bound` limits in-flight requests; false: sessions and pinned keys
  std::uint32_t bound = 0;  // the member's load must be below this
  std::uint32_t ring = 0;   // the digest of the sender's ring
};
// Formats Ringside-Offer as `requests` or `keys`, followed by the bound and the ring digest in hex.
[[nodiscard]] std::string to_text(const Offer&);

// When a member should redirect the entry node to the member that the key is pinned to, so that the entry
// node resends the request there directly (Ringside-Direct).
enum class Direct : std::uint8_t {
  no,
  possible,  // redirect only if the pin holder is unreachable
  wanted,    // the pin holder also redirects to itself if the request came through another member
};

// The forwarding metadata that ringsides exchange about a request.
struct Metadata {
  std::string from;          // name of the entry node
  int hops = 0;              // number of ringsides that have forwarded the request
  Millis timeout{};          // remainder of the caller's timeout; 0: not set
  Duration age{};            // time that the request has spent on earlier members (Ringside-Age)
  std::string fault;         // validation error for the client's Ringside-Timeout; empty: none
  int retries = -1;          // retries that the caller allows; -1: not set
  std::string client;        // client address to report to the app; empty: none is reported
  bool secured = false;      // the client used TLS
  std::string request_id;    // X-Request-Id of the caller, or generated at the entry node
  std::string via;           // Via of the request so far
  bool repeatable = false;   // safe to retry: an idempotent method or an Idempotency-Key
  std::string max_forwards;  // Max-Forwards of a client's OPTIONS, decremented for the next hop
  // Settings of the entry node's route, where they differ from this node's defaults.
  std::optional<Millis> response_timeout;  // timeout for the response headers; 0: no limit
  std::optional<routes::TurnMode> turn;    // nullopt: reads share the key's turn
  bool aborts = false;                     // abort when the client disconnects, even during a turn
  bool keyless = false;                    // the key is only used to pick a node; hidden from the app
  // Instructions from the entry node that override this node's usual behaviour.
  config::ForwardCheck check = config::ForwardCheck::key;
  std::uint32_t ring = 0;                  // if `check` is `view`: the digest of the entry node's ring
  std::optional<routes::Session> session;  // the route's rule for finding session ids, if it has sessions
  std::string node;           // name of the only member that may serve the request; empty: the key's owner
  bool is_long_poll = false;  // a long poll or an event stream (Ringside-Long-Poll)
  bool uses_pin = false;      // the key is pinned to the member using it, even if the ring changes
  bool to_holder = false;     // the sender believes that the key is pinned here (ownership/pin.hpp)
  bool learns = false;        // the route has `learn`, so only a response can create a pin
  // The sender can't reach the target member, so it is using this node as a relay. It may try other relays.
  bool came_as_detour = false;
  Direct direct = Direct::no;
  std::string holder;  // the pin holder that another member redirected this request to; empty: none
  Millis pin_time = limits::pin_idle;  // how long an unused key stays pinned
  std::optional<Offer> offer;          // set if this member may refuse the request under load
  bool is_state_call = false;          // an API call that ringside handles without the app
  std::string call_id;                 // Ringside-Call-Id of a state call (keys/calls.hpp); empty: none
  std::string state_ttl;               // Ringside-State-TTL of a state call; empty: as configured
  std::string alarm;                   // Ringside-Alarm of a state call; empty: unchanged
  std::string callers;  // Ringside-Call-Chain: transaction ids of the calling requests (keys::Access)
  // For a request that another key has stored and resends until it succeeds: Ringside-Message-Id, and
  // Ringside-Sender if a key's turn has sent it.
  std::string delivery, sender;
  // Ringside-* headers that the core doesn't know. take_metadata() collects them as views into the head, and
  // IncomingRequest then keeps only those that come from a member. They aren't forwarded automatically.
  std::vector<http::Field> feature_fields;

  void clear();  // resets all fields; the strings keep their capacity
};

// A caller's overrides for a single request.
struct Overrides {
  std::optional<forward::Place> place;        // Ringside-Route
  std::optional<config::ForwardCheck> check;  // Ringside-Check; nullopt: as configured
  std::string app;                            // Ringside-App; empty: any app
  std::string fault;  // validation error for one of these headers, listing the valid values; empty: none

  void clear();  // resets all fields; the strings keep their capacity
};

// Reads the forwarding metadata, and removes the hop-by-hop and Ringside-* headers from the head. A peer's
// headers are trusted. From a client, the only Ringside-* headers accepted are Ringside-Timeout and
// Ringside-Retry, and X-Forwarded-* and Forwarded are dropped unless `keep_forwarding` is set. If `overrides`
// is not null, this also reads the client's overrides, Ringside-Call-Chain, Ringside-State-TTL and
// Ringside-Alarm, and collects Metadata::feature_fields. Otherwise all of those are dropped.
void take_metadata(http::RequestHead&, bool from_peer, Metadata&, bool keep_forwarding = false,
                   Overrides* overrides = nullptr);

// Removes all headers with this name.
void remove_fields(http::RequestHead&, http::Name);

// Writes Ringside-Passport for a peer: `<hops> <HTTP version at the entry> <from> <client, or -> <request
// id>`. These values are packed into one header, because each separate header would cost both ends as much as
// the rest of a hop's header processing. `hops` includes the current hop.
void write_metadata(const Metadata&, int hops, std::string_view version, std::string& out);

// Writes Ringside-Check for a peer: `none`, or `view <digest of this node's ring>`. `key` is never sent.
void write_check(config::ForwardCheck, std::uint32_t ring, std::string& out);

// Appends a node's element to Via, which tells the next hop the path that the request has taken.
void append_via(std::string& via, std::string_view version, std::string_view name);
// The HTTP version that the request arrived with.
[[nodiscard]] std::string_view version_of(const http::RequestHead&) noexcept;

// Limits that app servers commonly put on the total size of a request's headers, in bytes.
inline constexpr std::array<std::size_t, 3> usual_head_limits = {4096, 8192, 16384};

// Removes informational headers from a request for the app if its headers are too large. Many apps allow only
// 4, 8 or 16 KiB and 100 headers, and ringside's own headers must not push a request over such a limit. The
// first `client_field_count` headers are the client's. They are always kept, as are the headers that an app
// relies on (the key, Ringside-Owner-Since and the client's identity).
void fit_head(http::RequestHead&, std::size_t client_field_count);

// Whether this is a Ringside-Effects header with at least one effect (an action that the app asks
// ringside to commit with the turn). An empty list needs no turn, so that a
// middleware can add the header to every response.
[[nodiscard]] inline bool lists_effects(const http::Field& field) {
  return field.known == http::Name::ringside_effects && field.value != "[]" && field.value != "null" &&
         !field.value.empty();
}
[[nodiscard]] inline bool has_effects(const std::vector<http::Field>& fields) {
  return std::ranges::any_of(fields, [](const http::Field& field) { return lists_effects(field); });
}

struct IncomingRequest;

// A Ringside-* header with which the app's response speaks to a feature.
struct ResponseField {
  std::string_view name;
  bool (*applies)(const IncomingRequest&, int status);  // if not, the header is dropped with a warning
  std::string_view misuse{};  // the cause in that warning; empty: the same as for an unknown header
};

// The response headers that matter for forwarding, as views into the response head.
struct ResponseMetadata {
  std::string_view content_type;
  // Values of the Ringside-* headers that another ringside has set. The app's are read in state_fields.hpp.
  std::string_view served_by, hops, error, executed;
  bool has_request_id = false;
  std::string_view repeat{};  // the Ringside-Repeat value that another ringside has set
  std::string_view load{};    // Ringside-Load, sent in response to an Offer
  std::string_view holder{};  // Ringside-Pinned-To, sent in response to Ringside-Direct
  bool has_effects = false;   // the response has Ringside-Effects that no turn consumed
  bool is_unchecked = false;  // the response has Ringside-State-Unchecked
  // The ResponseFields that the app or another ringside has set. Of a repeated one, only the last is kept.
  std::vector<http::Field> feature_fields{};
};

// Parses Ringside-Alarm: a duration from now (parse_time_left), an RFC 3339 time, or "off". "off" is returned
// as WallTime{}. An alarm in the past is due at once. On failure, returns a message for the user.
[[nodiscard]] Result<WallTime, std::string> parse_alarm(std::string_view, WallTime now);
// Parses Ringside-Timeout. Zero means no limit, and a negative duration gives 1 ms. On failure, returns a
// message.
[[nodiscard]] Result<Millis, std::string> parse_timeout(std::string_view,
                                                        std::string_view name = "Ringside-Timeout");
// Parses Ringside-State-TTL, a duration (parse_time_left). A negative duration gives 1 ms rather than zero,
// because zero means "never expires". On failure, returns a message for the user.
[[nodiscard]] Result<Millis, std::string> parse_ttl(std::string_view);

// Whether this status means that the app rejected the request rather than served it. That includes 307 and
// 308, which ask for the same request to be sent elsewhere (RFC 9110 15.4.8), and which frameworks send
// before they check authentication.
[[nodiscard]] inline bool is_refusal(int status) noexcept {
  return status >= 400 || status == 307 || status == 308;
}

// A response head that owns its bytes, for a response that is held back before it is sent.
class OwnedResponseHead {
 public:
  explicit OwnedResponseHead(const http::ResponseHead&);
  OwnedResponseHead(const OwnedResponseHead&) = delete;
  OwnedResponseHead& operator=(const OwnedResponseHead&) = delete;
  OwnedResponseHead(OwnedResponseHead&&) = default;
  OwnedResponseHead& operator=(OwnedResponseHead&&) = default;
  [[nodiscard]] http::ResponseHead& get() { return head_; }

 private:
  std::unique_ptr<char[]> bytes_;  // storage for head_'s views; a move keeps them valid
  http::ResponseHead head_;
};

// Like take_metadata(), but for a response. Fills ResponseMetadata, and removes the hop-by-hop and all
// Ringside-* headers.
ResponseMetadata take_reply(http::ResponseHead&, std::span<const ResponseField* const> feature_headers = {});
[[nodiscard]] http::Trailers without_own_fields(http::Trailers);  // without Ringside-*

// Whether this node is the final recipient of an OPTIONS request (Max-Forwards: 0, RFC 9110 7.6.2). The whole
// cluster counts as one hop.
[[nodiscard]] bool ends_here(const http::RequestHead&);

// Matches Ringside-* case-insensitively, with any punctuation in place of the hyphen.
[[nodiscard]] bool is_ringside_field(std::string_view name) noexcept;

// X-Forwarded-For, -Proto, -Host and Forwarded (RFC 7239) tell an app how a request travelled to the entry
// node. The functions below are pure; the rules are in proto/spec/forwarding.md, section "Header fields".

// Storage for new values of X-Forwarded-For and Forwarded. It must outlive the head that points into it.
struct ForwardedStore {
  std::string addresses, elements;
};

// With ForwardedFields::append, adds this client to X-Forwarded-* and Forwarded. Otherwise changes nothing.
void append_forwarded(http::RequestHead&, const Client&, ForwardedStore& store);

// Adds X-Forwarded-* headers that describe only this client (ForwardedFields::replace). The last ringside on
// the request's path calls this, with `address` and `secured` from Metadata.
void put_forwarded(http::RequestHead&, std::string_view address, bool secured);

// Whether the first proxy reports that its client used TLS, in X-Forwarded-Proto or in `proto` of the first
// element of Forwarded (RFC 7239 5.4). Call it after take_metadata(), which drops these headers if their
// sender is not trusted.
[[nodiscard]] bool is_forwarded_from_tls(const http::RequestHead&);

// Returns the span that sent the request (W3C Trace Context), or nullopt if traceparent is missing, invalid
// or repeated.
[[nodiscard]] std::optional<trace::SpanContext> caller_span(const http::RequestHead&);
// Sets the request's traceparent to `text`, without copying it. A new trace does not inherit the tracestate.
void put_traceparent(http::RequestHead&, std::string_view text, bool is_new_trace);

}  // namespace ringside::worker

// The header rules of a hop (proto/spec/forwarding.md, section "Header fields"): which fields are removed
// from a request or response, and which are added for the next ringside, the app and the caller. Pure.
#pragma once

#include <array>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/base/time.hpp"
#include "daemon/config/config.hpp"
#include "daemon/forward/routing.hpp"
#include "daemon/routes/session.hpp"
#include "daemon/state/call_waits.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

// A request head that owns its bytes, so that an attempt can be retried after the receive buffer is reused.
// Consecutive requests of a connection reuse it, so it stops allocating once it has grown.
class OwnedHead {
 public:
  void assign(const http::RequestHead& head);
  [[nodiscard]] const http::RequestHead& get() const { return head_; }
  [[nodiscard]] http::RequestHead& get() { return head_; }

 private:
  std::string bytes_;
  http::RequestHead head_;
};

// The forwarding metadata that ringsides exchange about a request.
struct Passport {
  std::string from;          // name of the entry node
  int hops = 0;              // number of ringsides that have forwarded it
  Millis timeout{};          // remainder of the caller's timeout; 0: not set
  std::string fault;         // error in the client's Ringside-Timeout; empty: none
  int retries = -1;          // retries that the caller allows; -1: not set
  std::string client;        // client address to report to the app; empty: none is reported
  bool secured = false;      // the client used TLS
  std::string request_id;    // X-Request-Id of the caller, or generated at the entry node
  std::string via;           // Via of the request so far
  bool repeatable = false;   // idempotent method or Idempotency-Key
  std::string max_forwards;  // of a client's OPTIONS: the value for the next hop
  // Settings of the entry node's route, where they differ from this node's defaults.
  std::optional<Millis> patience;  // response head timeout, from the body's last piece; 0: no limit
  bool keyless = false;            // the key only serves to choose a node; hidden from the app
  // Instructions of the entry node that override this node's usual behaviour.
  config::ForwardCheck check = config::ForwardCheck::key;
  std::uint32_t ring = 0;                  // with `view`: the digest of the entry's ring
  std::optional<routes::Session> session;  // where the session ids are, if the route has sessions
  std::string node;        // name of the only member that may serve it; empty: the key's owner
  bool held = false;       // waits for events by design: a long poll or an event stream
  bool stays = false;      // its key stays where it is in use
  bool to_holder = false;  // and the sender takes this member for the key's holder
  bool visits = false;     // goes to the holder without prolonging the stay (held_keys.hpp)
  bool of_state = false;   // a call for the key's state (/v1/state), not for the app
  std::string state_ttl;   // Ringside-State-TTL of a state call; empty: as configured
  std::string alarm;       // Ringside-Alarm of a state call; empty: unchanged
  std::string callers;     // tickets of the requests in its call chain (state::Access)

  void clear();  // keeps the memory
};

// A caller's overrides for a single request.
struct Overrides {
  std::optional<forward::Place> place;        // Ringside-Route
  std::optional<config::ForwardCheck> check;  // Ringside-Check; nullopt: as configured
  std::string app;                            // Ringside-App; empty: any app
  std::string fault;      // error in one of these fields, with its valid values; empty: none
  std::string state_ttl;  // Ringside-State-TTL, of a call of /v1/state
  std::string alarm;      // Ringside-Alarm, of a call of /v1/state

  void clear();  // keeps the memory
};

// Reads the forwarding metadata, and removes hop-by-hop and Ringside-* fields from the head. A peer's fields
// are trusted. Of a client's Ringside-* fields only Ringside-Timeout and Ringside-Retry are accepted, and its
// X-Forwarded-* and Forwarded fields are dropped unless `keep_forwarding`. If `overrides` is not null, the
// client's overrides and Ringside-Call-Chain are read too; otherwise they are dropped.
void take_passport(http::RequestHead&, bool from_peer, Passport&, bool keep_forwarding = false,
                   Overrides* overrides = nullptr);

// Removes all fields of this name.
void remove_fields(http::RequestHead&, http::Name);

// The value of Ringside-Passport on a link: `<hops> <HTTP version at the entry> <from> <client, or ->
// <request id>`. These share one field, because each field costs both ends as much as the rest of a hop's
// header processing. `hops` includes the current hop.
void write_passport(const Passport&, int hops, std::string_view version, std::string& out);

// The value of Ringside-Waits: `<ticket>=<key> <ticket>=<key>, ...`, a list of paths. Malformed parts are
// skipped.
[[nodiscard]] std::string write_waits(const state::WaitPaths&);
[[nodiscard]] state::WaitPaths parse_waits(std::string_view);

// The value of Ringside-Check on a link, unless it is `key`: `none`, or `view <digest of this node's ring>`.
void write_check(config::ForwardCheck, std::uint32_t ring, std::string& out);

// Appends a node's entry to Via, which tells the next hop the path that the request has taken.
void append_via(std::string& via, std::string_view version, std::string_view name);
// The HTTP version that the request arrived with.
[[nodiscard]] std::string_view version_of(const http::RequestHead&) noexcept;

// Common limits of app servers for the size of a request head, in bytes.
inline constexpr std::array<std::size_t, 3> usual_head_limits = {4096, 8192, 16384};

// Removes informational fields from a head for the app if the head is too large. Many apps limit a head to 4,
// 8 or 16 KiB and 100 fields, and a request must not exceed that only because of ringside's fields. The first
// `own` fields are the client's. They are kept, as are the fields that an app relies on (its key,
// Ringside-Owner-Since, the client's identity).
void fit_head(http::RequestHead&, std::size_t own);

// The response fields that matter for forwarding, as views into the response head.
struct ReplyNotes {
  std::string_view content_type;
  // Fields set by a ringside. state_fields.hpp reads those of an app.
  std::string_view served_by, hops, error, executed;
  bool has_request_id = false;
  std::string_view repeat{};                // Ringside-Repeat of a ringside
  std::optional<std::string_view> waits{};  // Ringside-Waits of an interim response of a ringside
};

// Parses Ringside-Alarm of a response or a PUT of state: a duration from now (parse_time_left), an RFC 3339
// time, or "off", which is the epoch. A time in the past is due at once. The error is one sentence.
[[nodiscard]] Result<WallTime, std::string> parse_alarm(std::string_view, WallTime now);
// Parses Ringside-State-TTL: a duration (parse_time_left). Zero means "never expires", so a negative one
// gives 1 ms. The error is one sentence.
[[nodiscard]] Result<Millis, std::string> parse_ttl(std::string_view);

// A response head that owns its bytes, for a response that has to wait.
class OwnedReply {
 public:
  explicit OwnedReply(const http::ResponseHead&);
  OwnedReply(const OwnedReply&) = delete;
  OwnedReply& operator=(const OwnedReply&) = delete;
  OwnedReply(OwnedReply&&) = default;
  OwnedReply& operator=(OwnedReply&&) = default;
  [[nodiscard]] http::ResponseHead& get() { return head_; }

 private:
  std::vector<char> bytes_;  // the head has views into it, which stay valid when it is moved
  http::ResponseHead head_;
};

// Like take_passport(), for a response: reads the notes, and removes hop-by-hop and all Ringside-* fields.
ReplyNotes take_reply(http::ResponseHead&);
[[nodiscard]] http::Trailers without_own_fields(http::Trailers);  // without Ringside-*

// Whether this node is the final recipient of an OPTIONS request (Max-Forwards: 0, RFC 9110 7.6.2). The whole
// cluster counts as one hop.
[[nodiscard]] bool ends_here(const http::RequestHead&);

// Matches Ringside-* case-insensitively, with any punctuation in place of the hyphen.
[[nodiscard]] bool is_ringside_field(std::string_view name) noexcept;

}  // namespace ringside::worker

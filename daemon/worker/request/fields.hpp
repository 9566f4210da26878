// The header rules of a hop (proto/spec/forwarding.md, section "Header fields"): what is taken from a request
// or reply and what is added towards the next ringside, the app and the caller. Pure.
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

// A request head that owns its bytes, so that a try can be repeated after the receive buffer has moved on.
// Reused from one request of a connection to the next: no allocation once it has grown.
class OwnedHead {
 public:
  void assign(const http::RequestHead& head);
  [[nodiscard]] const http::RequestHead& get() const { return head_; }
  [[nodiscard]] http::RequestHead& get() { return head_; }

 private:
  std::string bytes_;
  http::RequestHead head_;
};

// What ringsides tell each other about a request on its way.
struct Passport {
  std::string from;          // name of the entry node
  int hops = 0;              // ringsides that have sent it on
  Millis timeout{};          // left of the caller's patience; 0: not said
  std::string fault;         // what is wrong with the one that a client said; empty: nothing
  int retries = -1;          // repeats that the caller allows; -1: not said
  std::string client;        // its address, which the app is to be told; empty: it is told nothing
  bool secured = false;      // and it came over TLS
  std::string request_id;    // X-Request-Id of the caller, or made at the entry
  std::string via;           // of the request so far
  bool repeatable = false;   // idempotent method or Idempotency-Key
  std::string max_forwards;  // of a client's OPTIONS: what is left of it behind us
  // Of the entry's route, if it differs from what this node would do by itself.
  std::optional<Millis> patience;  // for the reply's head, counted from the body's last piece; 0: no limit
  bool keyless = false;            // the key was made up to choose a node: not for the app
  // Of the entry, where this node is not to do as usual.
  config::ForwardCheck check = config::ForwardCheck::key;
  std::uint32_t ring = 0;                  // with `view`: the digest of the entry's ring
  std::optional<routes::Session> session;  // where its ids stand, if it came by a route of sessions
  std::string node;        // the name of this member, which alone may serve it; empty: who owns the key
  bool held = false;       // it waits for news by design: a long poll or an event stream
  bool stays = false;      // its key stays where it is in use
  bool to_holder = false;  // and this member is taken for the one that holds it
  bool visits = false;     // it follows a stay, and does not prolong it (held_keys.hpp)
  bool of_state = false;   // not for the app, but for the state of its key (/v1/state)
  std::string state_ttl;   // of such a call; empty: as configured
  std::string alarm;       // of such a call; empty: as it is
  std::string callers;     // tickets of the requests that it was sent by (state::Access)

  void clear();  // keeps the memory
};

// What a caller wants done otherwise with this one request.
struct Overrides {
  std::optional<forward::Place> place;        // Ringside-Route
  std::optional<config::ForwardCheck> check;  // Ringside-Check; nothing: as configured
  std::string app;                            // Ringside-App; empty: whichever is there
  std::string fault;      // what is wrong with one of them, and what it may hold; empty: nothing
  std::string state_ttl;  // Ringside-State-TTL, of a call of /v1/state
  std::string alarm;      // Ringside-Alarm, the same

  void clear();  // keeps the memory
};

// Reads the passport and takes out of the head what belongs to one connection or to ringsides alone. From a
// client nothing of Ringside-* is believed but Ringside-Timeout and Ringside-Retry, and what it says of
// forwarding (X-Forwarded-*, Forwarded) is dropped unless `keep_forwarding`; a peer's fields are taken as
// they are. A client that may have `overrides` is asked for them, others' are dropped like the rest.
void take_passport(http::RequestHead&, bool from_peer, Passport&, bool keep_forwarding = false,
                   Overrides* overrides = nullptr);

// Removes all fields of this name.
void remove_fields(http::RequestHead&, http::Name);

// The value of Ringside-Passport on a link: `<hops> <HTTP version at the entry> <from> <client, or ->
// <request id>`, in one field because each costs both ends as much as the rest of a hop's header work
// together. `hops` counts the one that this is.
void write_passport(const Passport&, int hops, std::string_view version, std::string& out);

// The value of Ringside-Waits: `<ticket>=<key> <ticket>=<key>, ...`, a list of paths. What cannot be read is left out.
[[nodiscard]] std::string write_waits(const state::WaitPaths&);
[[nodiscard]] state::WaitPaths parse_waits(std::string_view);

// The value of Ringside-Check on a link, if it is not `key`: `none`, or `view <digest of our ring>`.
void write_check(config::ForwardCheck, std::uint32_t ring, std::string& out);

// The entry of this node in Via, and with it what is said of the way of a request to its next stop.
void append_via(std::string& via, std::string_view version, std::string_view name);
// HTTP's, that the request came in.
[[nodiscard]] std::string_view version_of(const http::RequestHead&) noexcept;

// Of app servers, for the head of a request, in bytes.
inline constexpr std::array<std::size_t, 3> usual_head_limits = {4096, 8192, 16384};

// Takes out of a head for the app what is only good to know, if the head has no room for it: many apps limit
// a head to 4, 8 or 16 KiB and 100 fields, and what a client sends must not be too much only because of us.
// `own`: so many of the fields, from the first on, are the client's; they and what an app relies on (its key,
// Ringside-Owner-Since, who the client is) stay.
void fit_head(http::RequestHead&, std::size_t own);

// What a reply says that matters here; views into its head.
struct ReplyNotes {
  std::string_view content_type;
  // Of a ringside. Those of an app are read by state_fields.hpp.
  std::string_view served_by, hops, error, executed;
  bool has_request_id = false;
  std::string_view repeat{};                // Ringside-Repeat of a ringside
  std::optional<std::string_view> waits{};  // Ringside-Waits of an interim response of a ringside
};

// The value of Ringside-Alarm in a response or in a PUT of state: a duration from now (parse_time_left), an RFC 3339 time,
// or "off", which is the epoch. A time in the past is due at once. The error is one sentence.
[[nodiscard]] Result<WallTime, std::string> parse_alarm(std::string_view, WallTime now);
// The value of Ringside-State-TTL: a duration (parse_time_left). Zero means "never expires", so a negative one gives 1 ms.
// The error is one sentence.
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

// The same for a reply: reads it and takes out what belongs to one connection, and all Ringside-*.
ReplyNotes take_reply(http::ResponseHead&);
[[nodiscard]] http::Trailers without_own_fields(http::Trailers);  // without Ringside-*

// An OPTIONS that is to go no further (Max-Forwards: 0): we are its last recipient, RFC 9110 7.6.2. All
// members together count as one.
[[nodiscard]] bool ends_here(const http::RequestHead&);

// Ringside-*, in any case and with any sign in place of the hyphen.
[[nodiscard]] bool is_ringside_field(std::string_view name) noexcept;

}  // namespace ringside::worker

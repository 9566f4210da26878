// Describes the API calls that ringside serves from the store, in place of the app. The core and each feature
// list theirs in a table. A request is matched against these tables once at each member, and from then on the
// core only looks at the properties of its Endpoint, never at its path (decisions/0123). No I/O happens here.
//
// A key's turn is a request's right to use the key: exclusive for a write, shared among reads. A call that
// "joins" a turn is committed together with the changes of the request that holds the turn.
#pragma once

#include <memory>
#include <span>
#include <string_view>
#include <vector>

#include "daemon/api/api.hpp"
#include "daemon/base/limits.hpp"

namespace ringside::worker {

class HttpExchange;
class KeyCall;

// A Ringside-* request header that an endpoint reads. On any other request it is an error.
struct EndpointField {
  std::string_view name;
  std::string_view misuse;     // the text of that error
  bool ignores_empty = false;  // an empty value is the same as no header
};

struct Endpoint {
  // Which paths match, and where the key is. A call with a key is served by the key's owner. A call without
  // one is served by the member that gets it.
  enum class Paths : std::uint8_t {
    exact,         // only `path`, with no key
    exact_or_key,  // only `path`, with an optional ?key=
    subtree,       // `path` and everything below it, with no key
    key_segment,   // `path`/{key}/...
    key_rest,      // `path`, `path`/{key} or `path`?key=, where the key may contain slashes
  };
  // What happens to a call that a handler makes during its turn, with Ringside-Call-Chain.
  enum class Joins : std::uint8_t {
    own_key,       // it joins the turn if it is for the turn's key, and otherwise commits separately
    only_own_key,  // likewise, but a change for another key is refused
    any_key,  // it always joins the turn, and so changes the turn's key rather than its own, if it has one
    never,
  };

  std::string_view path;
  Paths paths = Paths::key_segment;
  std::string_view
      methods{};  // separated by spaces; empty: all. The handler rejects those it doesn't support
  // Creates the object that serves the call (state/key_call.hpp). It is reused for later calls on the
  // connection.
  std::unique_ptr<KeyCall> (*make_call)(HttpExchange&) = nullptr;
  // If set instead of `make_call`, the member that gets the call serves it, and it is never routed.
  void (*serve_at_entry)(HttpExchange&) = nullptr;
  api::Response (*preflight)() = nullptr;  // answers OPTIONS, without checking for a token

  // --- the request
  std::string_view usage = "/{key}/{path}";  // what follows `path`, for the error about a missing key
  // Returns the key in a target, still encoded. Null: the first segment after `path`.
  std::string_view (*key_in)(std::string_view target) = nullptr;
  std::span<const EndpointField> fields{};
  // The body of a change is buffered up to this size, or up to state.value_max if that is larger.
  std::size_t body_max = limits::call_body_bytes;
  bool is_internal = false;    // only members may call it
  bool keeps_timeout = false;  // the owner needs Ringside-Timeout as it was sent, not the time that remains

  // --- turns
  Joins joins = Joins::own_key;
  std::string_view other_key_error{}, other_key_remedy{};  // for Joins::only_own_key
  bool changes_value = false;  // so a handler on a route with `turn: none` may not call it for its own key

  // --- routing and admission
  bool is_for_any_member = false;  // it only reads the store, so it isn't routed even though it has a key
  bool needs_no_app = false;       // any member may serve it while no app is up
  bool may_be_relayed = false;     // it is addressed to a member, and may take a detour to get there
  // It completes work that was already admitted, so the limits on requests in flight don't apply.
  bool is_continuation = false;
  // A member makes this call over and over on behalf of many waiting clients, and retries it by itself. It
  // never waits for an owner, delays no drain, and isn't counted in the request metrics.
  bool is_poll = false;

  // --- observability
  bool is_in_history = false;  // a change appears among the key's recent turns
  bool is_traced = true;
};

// For Endpoint::make_call.
template <class Call>
std::unique_ptr<KeyCall> make_call(HttpExchange& exchange) {
  return std::make_unique<Call>(exchange);
}

// The endpoints of the core and of all features.
class Endpoints {
 public:
  void add(std::span<const Endpoint>);  // the table must outlive this object

  // Returns the first endpoint that matches, or null. `is_member` means that the caller is this or another
  // member.
  [[nodiscard]] const Endpoint* find(std::string_view method, std::string_view target, bool is_member) const;
  // Returns null if no endpoint reads this header.
  [[nodiscard]] const EndpointField* find_field(std::string_view name) const;

 private:
  std::vector<const Endpoint*> endpoints_;
};

// Returns null if the endpoint doesn't read this header.
[[nodiscard]] const EndpointField* find_field(const Endpoint&, std::string_view name);

}  // namespace ringside::worker

// One item of `routes` as the operator wrote it; Table checks and compiles it.
//
// A key's turn is a request's right to use the key: exclusive for a write, shared among reads. A pinned key
// remains on one member while it is in use, even if the ring changes.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/limits.hpp"
#include "daemon/base/time.hpp"
#include "daemon/routes/session.hpp"

namespace ringside::routes {

// What happens to a matching request without a key.
enum class Missing : std::uint8_t {
  reject,  // refused with 400 missing_key
  local,   // sent to this node's own app
  random,  // sent to any node's app
  // Sent to a member with spare capacity, preferably this one, because the request may create a pinned key.
  least_loaded,
};

inline constexpr std::array<std::string_view, 4> missing_words{"reject", "local", "random", "least_loaded"};

// A route's `turn` option. By default, reads share a turn, and a turn ends when the app sends its response
// headers.
enum class TurnMode : std::uint8_t {
  exclusive,  // every request runs alone
  body,       // every request runs alone, until the end of its response
  none,       // requests don't wait for a turn, and cannot change the key's state
};

inline constexpr std::array<std::string_view, 3> turn_words{"exclusive", "body", "none"};

[[nodiscard]] inline std::string_view word_of(TurnMode turn) {
  return turn_words[static_cast<std::size_t>(turn)];
}
[[nodiscard]] inline std::optional<TurnMode> parse_turn(std::string_view word) {
  const auto* const found = std::ranges::find(turn_words, word);
  if (found == turn_words.end()) return std::nullopt;
  return static_cast<TurnMode>(found - turn_words.begin());
}

// The keepalive messages of an app's socket protocol, which ringside handles itself without taking a turn. An
// empty string means that the field is not set.
struct Heartbeat {
  std::string send{};  // sent to each socket at the interval `every`
  Millis every{};
  std::string receive{};  // a client message that is not passed to the app
  std::string reply{};    // sent back when `receive` arrives
  friend bool operator==(const Heartbeat&, const Heartbeat&) = default;
};

struct Rule {
  std::string match;                   // path template
  std::vector<std::string> methods{};  // HTTP methods that the route matches; empty: any
  std::vector<std::string> key{};      // alternative key templates; empty: no request of this route has a key
  Missing missing = Missing::reject;
  std::optional<Millis> timeout{};   // overrides forward.timeout; 0: no limit
  std::optional<int> retry{};        // overrides forward.retry.max
  std::optional<int> concurrency{};  // limit on this route's active requests that entered at this node
  bool upgrade = false;              // connections may switch to another protocol
  std::string node{};                // instead of `key`: template for the destination member's name
  std::optional<Session> session{};  // instead of `key`: route each request to its session's member
  bool long_poll = false;            // the route's GETs are expected to wait for updates
  // Pins a key to its member until it has been idle for this long, even if the ring assigns the key to
  // another owner.
  std::optional<Millis> pin{};
  std::optional<TurnMode> turn{};
  std::vector<std::string> learn{};  // templates that extract keys from responses
  bool spill = false;                // a request may go to another member while its key's owner is busy
  bool abort = false;                // a turn ends when its client disconnects
  // Ringside holds the route's WebSockets and EventSources open, and delivers their events to the app.
  bool socket = false;
  std::vector<std::string> origins{};  // other origins that may open sockets; wildcards allowed
  Heartbeat heartbeat{};
  [[nodiscard]] bool pins_keys() const { return pin || !learn.empty(); }
  [[nodiscard]] Millis pin_time() const { return pin.value_or(limits::learned_idle); }  // if pins_keys()
  // Whether a request may switch its connection to another protocol, such as WebSocket.
  [[nodiscard]] bool takes_upgrades() const { return upgrade || pins_keys() || session; }
  friend bool operator==(const Rule&, const Rule&) = default;
};

using Rules = std::vector<Rule>;

[[nodiscard]] inline bool have_sessions(const Rules& rules) {
  return std::ranges::any_of(rules, [](const Rule& rule) { return rule.session.has_value(); });
}
// Whether any route uses `pin`, `learn` or sessions. Sessions count because a session whose member has died
// is routed like a pinned key.
[[nodiscard]] inline bool has_pinning_route(const Rules& rules) {
  return have_sessions(rules) || std::ranges::any_of(rules, &Rule::pins_keys);
}
// Whether any route needs to know the members' loads in order to place requests.
[[nodiscard]] inline bool need_loads(const Rules& rules) {
  return has_pinning_route(rules) || std::ranges::any_of(rules, [](const Rule& rule) {
           return rule.spill || rule.missing == Missing::least_loaded;
         });
}

}  // namespace ringside::routes

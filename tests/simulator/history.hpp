// What clients and apps have seen in a run, and which promises were broken.
//
// The value of a key is the id of the run of a handler that has written it, and each run records the value that it has
// seen. So the stored value leads back through all committed runs of its key, in their order. That order is the only
// possible linearization, and no search is needed (as with lists in Kingsbury and Alvaro, "Elle", 2020).
#pragma once

#include "tests/simulator/http.hpp"
#include "tests/simulator/plan.hpp"

namespace ringside::simulator {

using Id = std::size_t;                    // of an Operation or a Run, from 1; 0: none
[[nodiscard]] Id id_in(std::string_view);  // the number that a text begins with

struct Span {
  Time begin{}, end = forever;
  [[nodiscard]] bool overlaps(Span other) const { return begin < other.end && other.begin < end; }
};

class Handler;

// What the app's handler does for an operation.
struct Script {
  Duration takes{};
  enum class Writes : std::uint8_t { nothing, by_header, by_call } writes = Writes::by_header;
  int status = 200;
  int failing_runs = 0;  // so many further runs respond with `failure` instead
  int failure = 503;
  std::vector<std::string> sends_to{};
  Duration deliveries_take{};               // at least, for each of those messages
  std::vector<HttpMessage> joined_calls{};  // further calls that must join the turn
  std::string calls{};                      // a key; empty: none
  bool sends_late = false;                  // it sends a message after its response
  Duration alarm{};                         // zero: sets none
  bool call_writes = false;                 // even if it is for the handler's own key
  bool is_invalid = false;                  // ringside must refuse the response, which has no body
  Duration retry_after{};                   // zero: the response has no such field
  bool may_be_aborted = false;              // its calls then fail
  enum class Ends : std::uint8_t { nothing, app, app_and_daemon } ends = Ends::nothing;
  bool uses_effects = false;  // for `sends_to` and `further_calls`, in place of calls
  std::string effects{};      // further ones, each with a comma before it
  // For features. The first returns whether its calls have worked. The second runs on a thread of its own.
  std::function<bool(Handler&)> further_calls{};
  std::function<void(Handler&)> after_response{};
  static constexpr int refusal = 403;  // the status that closes a socket; its turn is stored
  static bool means_not_now(int status) { return status == 429 || status == 503; }
  static bool is_of_proxy(int status) { return status == 502 || status == 504; }  // in front of the app
};

// One intent, however often it is sent or run.
struct Operation {
  enum class Kind : std::uint8_t {
    post,
    get,
    state_get,
    state_put,
    message,
    alarm,
    socket_open,
    socket_message,
    socket_close,
    socket_resume
  };
  Kind kind;
  std::string key;
  Script script{};
  Id parent = 0;  // the run that has sent this message or made this call
  bool has_turn =
      true;  // false: a call that comes back to its caller's key, or one that outlasts or lacks its turn
  Duration delay{}, period{};  // of a message
  // What the sender of a message has been told. The message of a turn also needs the commit of that turn.
  enum class Promise : std::uint8_t { none, arrives, never_arrives } promise = Promise::none;
  bool may_fail = false;         // as in Call
  bool may_be_replaced = false;  // a later message has the same name
  bool has_rival = false;        // who changes the row without being a member
  Id id = 0;
  Time began{};
};

// One request of a client or an app to ringside.
struct Call {
  std::string key;
  Id operation = 0;
  std::string entry{}, request{};  // the member's name; method and target
  Span span{};
  HttpMessage response{};
  bool client_left = false;  // on purpose, before the response
  Id caller = 0;             // the run that has made it; 0: a client
  bool may_fail = false;     // it deserves an error of ringside, also without a fault

  // No response, or an error of ringside. Only the API may say that something is missing, or differs.
  [[nodiscard]] bool has_failed() const;
  [[nodiscard]] bool had_no_effect() const { return response.field("ringside-executed") == "no"; }
  [[nodiscard]] Operation::Promise promise() const;  // of a call that sends a message
};

// One run of the app's handler. A conditional PUT counts as a run at its client.
struct Run {
  Id operation;
  std::string host;  // empty: a client
  Id saw;
  std::string message_id{}, attempt{};
  Span span{};
  int status = 0;  // 0: it has not responded
  Id id = 0;
};

struct Violation {
  std::string check;  // a name, as in README.md
  std::string key;    // empty: it is about no key
  Time at;
  std::string text;
};

// How long after its last fault a cluster may take to serve all keys again.
inline constexpr Duration healing_time = 60s;
inline constexpr Duration store_healing_time = 10s;  // the same after a fault of the store

struct History {
  struct Played {
    Fault fault;
    Span span;
  };

  Operation& add(Operation);
  Run& add(Run);
  [[nodiscard]] Operation& operation(Id id) { return operations.at(id - 1); }
  [[nodiscard]] const Run& run(Id id) const { return runs.at(id - 1); }
  // Sends a request, and records it.
  Call& call(Call, Endpoint, const HttpMessage& request, Duration max_wait = 70s);

  // Whether such a fault was in effect during the span, or so shortly before that the cluster may not have healed.
  [[nodiscard]] bool has_fault(Span, const std::function<bool(const Fault&)>&,
                               Duration healing = healing_time) const;
  [[nodiscard]] bool has_failure(Span) const;  // any fault but a planned change
  [[nodiscard]] bool is_calm(Span) const;      // no fault at all
  // Whether some member has changed its ring during the span, or within a second of it.
  [[nodiscard]] bool has_move(Span) const;
  [[nodiscard]] bool has_failure_of_members(Span) const;  // or of their apps or network, but not of the store
  [[nodiscard]] bool is_undisturbed(Span span) const { return !has_failure(span) && !has_move(span); }

  // The calls and runs of the violation's key, and all faults, from some seconds before it. One line each.
  [[nodiscard]] std::string story_of(const Violation&) const;

  std::deque<Operation> operations;
  std::deque<Call> calls;
  std::deque<Run> runs;
  std::deque<Played> faults;
  std::optional<Span> flood;                               // when requests have filled the slots of all apps
  std::vector<std::pair<Time, std::string>> ring_changes;  // with the member's name
  std::vector<std::pair<Time, std::string>> outvoted;      // likewise, when a member logs that
  std::vector<std::pair<Time, std::string>> deaths;        // of daemons, by a kill or a power loss
  std::map<std::string, Time> drained;                     // when each member has last finished a drain
  std::map<std::string, std::string> rings;                // the checksum of each member's present ring
  std::vector<Violation> violations;
};

}  // namespace ringside::simulator

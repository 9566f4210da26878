// The state machine of one forwarded request, from its headers to the end of its response. It has no I/O and
// no clock. A driver (the "shell") reports each event and carries out the action that it gets back. The
// shells are worker::HttpExchange for HTTP/1, HTTP/2 and gRPC, and worker::RelayCall for TChannel.
//
// Routing chooses the member for each attempt. Request decides what an event means in the present state:
// whether the request waits, is sent again, is passed on or has to end. The table of all states and events is
// in README.md beside this file; request_test.cpp checks it against the code.
//
// A key's turn is a request's right to use the key: exclusive for a write, shared among reads. A slot is one
// of the app.max_concurrency requests that the app may handle at once.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <variant>

#include "daemon/forward/routing.hpp"

namespace ringside::forward {

// --- states

struct Idle {};           // no request, or its response is complete
struct AwaitingOwner {};  // no member accepts the request yet
struct AwaitingApp {};    // this node's app is restarting
struct AwaitingSlot {};   // this node's app is at its limit (app.max_concurrency)
struct AwaitingBody {     // waits for a small body to be complete, before asking for the key's turn
  Instant since;
};
struct AwaitingKey {  // waits for the key's turn or state (app.key_concurrency, state.store)
  Instant until;
};
struct Delayed {      // an injected fault (/v1/faults) delays sending to another member
  bool lost = false;  // the fault also drops the attempt
};
struct Attempting {       // an attempt is in flight, awaiting the response headers
  bool accepted = false;  // the receiver has the headers and will take the rest of the body
};

struct AwaitingStore {};  // the response waits until the state that it depends on is stored

// The progress and timing of a response that is being relayed to the client.
struct Flow {
  // True for an event stream, gRPC or a tunnel, which may be silent indefinitely. forward.idle_timeout then
  // limits how long bytes may wait for a client that does not read.
  bool endless = false;
  bool is_stream = false;   // counted as a stream, no longer as a request in flight
  Instant stream_at{};      // when the response begins to count as a stream
  Instant moved_at{};       // when the last piece arrived; if endless: when the client last read
  std::uint64_t sent = 0;   // bytes of an endless response that were handed to the client's connection
  std::uint64_t taken = 0;  // the part of `sent` that the client had read at the last check
};
struct Replying : Flow {};     // the response is being relayed to the client
struct Tunnel : Flow {         // the connection has been upgraded, and bytes go both ways
  Instant hang_up_at = never;  // deadline for both ends to finish after close_tunnel(); never: still open
};

// --- events

enum class Event : std::uint8_t {
  start,             // this node begins to handle the request
  ring_changed,      // the ring has changed, or this node has joined
  app_restarts,      // the attempt is for this node's app, which is restarting
  app_is_back,       // the app responds again
  key_moved,         // while the request waited for the app, the ring gave its key to another member
  slots_taken,       // the attempt has to wait for a slot at the app
  slot_free,         // the attempt has been given a slot at the app
  body_awaited,      // the attempt has to wait for its body before it asks for its key's turn
  body_ready,        // enough of the body has arrived
  key_awaited,       // the attempt has to wait for its key's turn or state
  key_free,          // the attempt has the turn and the state
  limit_reached,     // the receiver is at its request limit, and no request may wait
  fault_injected,    // an injected fault delays or drops the attempt
  body_arrived,      // a piece of the request's body has arrived
  accepted,          // the receiver has the request and will take the rest of its body
  failed,            // the attempt ended without response headers
  app_unreachable,   // no connection to this node's app
  app_refused,       // the app is closing the connection, and has certainly not run the request
  stale_connection,  // the app closed a keep-alive connection instead of responding on it
  client_left,       // the client is gone, but the app is running the request in its key's turn
  response_waits,    // the response has to wait for the store
  response_settled,  // the store has responded: the response is sent on, or the attempt fails
  response_began,    // the response headers have arrived
  upgraded,          // the app has switched protocols
  piece_passed,      // a piece of the response went to the client's connection
  half_closed,       // one end of a tunnel has finished sending
  tunnel_closed,     // this node closes a tunnel
  ended,             // the response is complete, or the client is gone
  timeout,           // the time wake_at() has been reached
  cut,               // this node is leaving, and ends the requests that are still open
};
inline constexpr std::size_t event_count = static_cast<std::size_t>(Event::cut) + 1;

// --- actions, in addition to those of Routing: SendToPeer, SendToApp, Wait, GiveUp

struct Nothing {
  friend bool operator==(const Nothing&, const Nothing&) = default;
};
struct AwaitApp {  // wait in the queue until the app has restarted, without holding an app slot
  friend bool operator==(const AwaitApp&, const AwaitApp&) = default;
};
// The attempt continues at this node's app.
struct Proceed {
  enum class From : std::uint8_t {
    limits,      // ask for a slot at the app first (app.max_concurrency)
    slot,        // the attempt has a slot already
    connection,  // the previous connection has failed; use another one
  };
  From from;
  friend bool operator==(const Proceed&, const Proceed&) = default;
};
struct Deliver {  // the injected delay is over
  bool lost;      // the injected fault drops the attempt, which fails now
  friend bool operator==(const Deliver&, const Deliver&) = default;
};
struct AllowBody {  // tell the client to send its body
  friend bool operator==(const AllowBody&, const AllowBody&) = default;
};
struct AskForBody {  // tell the sender how much of the body to send, without accepting the request
  friend bool operator==(const AskForBody&, const AskForBody&) = default;
};
struct BecomeStream {  // try to count the response as a stream, then call became_stream()
  friend bool operator==(const BecomeStream&, const BecomeStream&) = default;
};
struct CountAsQueued {  // stop counting the request as in flight, because it has waited so long
  friend bool operator==(const CountAsQueued&, const CountAsQueued&) = default;
};
struct EndEarly {  // end the response gracefully, as its protocol defines
  friend bool operator==(const EndEarly&, const EndEarly&) = default;
};
struct Abort {  // abort the response, so that it cannot be mistaken for a complete one
  friend bool operator==(const Abort&, const Abort&) = default;
};
using Action = std::variant<Nothing, SendToPeer, SendToApp, Wait, AwaitApp, Proceed, Deliver, AllowBody,
                            AskForBody, BecomeStream, CountAsQueued, EndEarly, Abort, GiveUp>;

// --- the information that the shell passes with an event

// The current time, and what this node knows about the cluster and the request's body.
struct Facts {
  Instant now;
  Cluster cluster{};
  bool replayable = true;  // the part of the request body sent so far is still buffered
};

// The transfer state of the request and its response at a timeout.
struct Progress {
  bool client_is_slow = false;  // the body is incomplete, although there is buffer space for more
  bool sent = false;            // some of the request has left this process
  std::size_t backlog = 0;      // bytes of the response that the client has not read yet
};

// How long the parts of a request may take.
struct Times {
  Duration response{};   // timeout for the response headers, from the last piece of the request body
  bool limited = false;  // the client chose the `response` timeout, so body pieces do not restart it
  Duration idle{};       // longest pause within a response; zero: the deadline covers the whole response
};

class Request {
 public:
  // See Routing's constructor for the arguments.
  Request(std::string_view self_address, RetryBudget* budget, Rng* rng, const PastRings* past)
      : routing_({}, {}, self_address, budget, rng, past) {}

  // Resets this object for a new request. Nothing is decided before start().
  void renew(const Policy&, const Subject&, std::string_view self_address, const Times&,
             bool awaits_continue = false);

  // The functions from here on report the Event of the same name, where there is one.
  Action start(const Facts&);
  Action ring_changed(const Facts&);
  Action app_restarts(const Facts&);
  Action app_is_back(Instant now);
  Action key_moved(const Facts&);
  void renew_deadline(Instant now);  // restarts the current attempt's response timeout
  void slots_taken(Instant until);
  Action slot_free(const Facts&);
  void body_awaited(Instant now);
  Action body_ready(const Facts&);
  void key_awaited(Instant now);
  Action key_free(const Facts&);
  Action limit_reached(const Facts&);
  void fault_injected(Instant until, bool lost);
  // Returns true if 100 Continue must be sent now: the client expects one, but has already begun its body.
  [[nodiscard]] bool body_arrived(Instant now);
  Action accepted(Instant now, bool body_ended);
  Action failed(const Facts&, Outcome);
  // The attempt was abandoned because its key has moved. The request goes to the new owner, although the app
  // may have received it.
  [[nodiscard]] Action restart_at_new_owner(const Facts&);
  // `busy`: the app is up, but its accept queue is full. `may_wait`: the app is restarting.
  Action app_unreachable(const Facts&, bool busy, bool may_wait);
  Action app_refused(const Facts&);
  Action stale_connection();
  // The client is gone. The current attempt may continue until `until`, but no further attempt follows.
  void client_left(Instant until);
  void response_waits();
  void response_settled();
  void response_began(Instant now, bool endless);
  void upgraded(Instant now);
  // Returns true if the timer must be set to the new wake_at(), to check that the client keeps reading.
  [[nodiscard]] bool piece_passed(Instant now, std::size_t bytes);
  void client_read(Instant now);  // resets the idle timeout while the next piece waits for buffer space
  void ended();
  Action timeout(const Facts&, const Progress&);
  void became_stream(Instant now, bool accepted, std::size_t backlog);
  // Ends the request, because this node is leaving.
  Action cut();

  // Call while this node's app is hung. `read` says that the request is a read, and `sent` that it has been
  // sent to the app. Pass the result to failed() to move the request to the key's new owner. Returns nullopt
  // if the request must remain here, as a write that may have run does, because the app may resume it.
  [[nodiscard]] std::optional<Outcome> outcome_for_hung_app(const Facts&, bool read, bool sent) const;
  Action tunnel_half_closed(Instant now, std::size_t backlog);  // the idle timeout now applies
  void close_tunnel(Instant hang_up_at);                        // this node closes the tunnel
  void allow_body() { awaits_continue_ = false; }               // call on AllowBody or the app's status 100

  [[nodiscard]] Instant wake_at() const { return wake_at_; }  // when timeout() is to be called
  [[nodiscard]] Instant deadline() const { return routing_.deadline(); }
  [[nodiscard]] const Routing& routing() const { return routing_; }

  template <class State>
  [[nodiscard]] bool is() const {
    return std::holds_alternative<State>(state_);
  }
  [[nodiscard]] bool active() const { return !is<Idle>(); }
  [[nodiscard]] bool has_response() const { return is<Replying>() || is<Tunnel>(); }
  [[nodiscard]] const Flow* flow() const;  // the response's progress; null before its headers
  [[nodiscard]] bool accepted() const;     // the current attempt was accepted, or has a response
  // Whether the request is at this node's app or waits for it. A drain waits for such requests.
  [[nodiscard]] bool at_app() const;
  [[nodiscard]] bool is_stream() const { return flow() != nullptr && flow()->is_stream; }
  [[nodiscard]] bool is_endless() const { return flow() != nullptr && flow()->endless; }
  // Whether the client waits for 100 Continue.
  [[nodiscard]] bool awaits_continue() const { return awaits_continue_; }

  // Whether the current attempt is a retry. A retry must not reuse a keep-alive HTTP/1 connection to the app.
  [[nodiscard]] bool was_sent_before() const { return was_resent_ || routing_.attempts() > 1; }

  // Whether the event is valid in the present state. The functions that report events assert this.
  [[nodiscard]] bool allows(Event) const;

 private:
  using State = std::variant<Idle, AwaitingOwner, AwaitingApp, AwaitingSlot, AwaitingBody, AwaitingKey,
                             Delayed, Attempting, AwaitingStore, Replying, Tunnel>;

  // Applies a decision of Routing.
  Action apply_step(const Step&);
  // Whether the attempt is for this node's app although another member owns the key and could serve it. Such
  // a request must not wait for the app, because no later ring change would end the wait.
  [[nodiscard]] bool owner_is_other(const Facts& facts) const {
    return routing_.preferred() || routing_.substitutes() || !routing_.is_ours(facts.cluster);
  }
  Action give_up(Failure);
  Action proceed(const Facts&, Proceed::From);  // continues after a wait, or reroutes if the key has moved
  // These handle timeout() in AwaitingBody, AwaitingKey, Attempting, and Replying or Tunnel.
  Action body_timeout(Instant now);
  Action key_timeout(Instant now);
  Action attempt_timeout(const Facts&, const Progress&);
  Action flow_timeout(Instant now, std::size_t backlog);
  void enter_state(State state, Instant wake_at) {
    state_ = state;
    wake_at_ = wake_at;
  }
  void begin_flow(Flow&, Instant now, bool endless);
  [[nodiscard]] Flow& mutable_flow();
  // When the response is aborted as idle.
  [[nodiscard]] Instant idle_at(Flow&, Instant now, std::size_t backlog);
  [[nodiscard]] Instant wait_deadline(Instant now) const;  // shortly before the deadline

  Routing routing_;
  State state_;
  Times times_;
  Instant wake_at_ = never;
  bool awaits_continue_ = false;
  bool has_client_ = true;
  bool was_resent_ = false;  // app_refused() or stale_connection() has resent the request; allowed only once
};

}  // namespace ringside::forward

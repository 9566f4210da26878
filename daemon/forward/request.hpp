// The life of one forwarded request, from its head to the end of its response, as a value. A shell reports
// each event and carries out the action that it gets back: worker::HttpExchange for HTTP/1, HTTP/2 and gRPC,
// worker::RelayCall for TChannel. There is no I/O and no clock here.
//
// Routing chooses the member for each attempt. Request decides what an event means in the present state:
// whether the request waits, is sent again, is passed on or has to end. The table of all states and events is
// in README.md beside this file; request_test.cpp checks it against the code.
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
struct AwaitingOwner {};  // no member takes the request yet
struct AwaitingApp {};    // this node's app restarts
struct AwaitingSlot {};   // this node's app has as many requests as it takes (app.max_concurrency)
struct AwaitingBody {     // the key's turn begins only when a small body is complete
  Instant since;
};
struct AwaitingKey {  // the key's turn, or its state (app.key_concurrency, state.store)
  Instant until;
};
struct Delayed {      // on the way to another member, by an injected fault (/v1/faults)
  bool lost = false;  // and it does not arrive
};
struct Attempting {       // an attempt is under way, and no response head has come
  bool accepted = false;  // the receiver has the head and takes the rest of the body
};

struct AwaitingStore {};  // the response is here, and may leave when what it has seen and changed is stored

// How a response may go on.
struct Flow {
  // Silence is no failure: an event stream, gRPC or a tunnel. Then forward.idle_timeout bounds how long bytes
  // may wait for a client that takes none.
  bool endless = false;
  bool is_stream = false;   // counts as a stream, no longer as a request under way
  Instant stream_at{};      // when it becomes one
  Instant moved_at{};       // when a piece came, or for an endless one: when the client took some of it
  std::uint64_t sent = 0;   // bytes of an endless response that were handed to the client's connection
  std::uint64_t taken = 0;  // of these, taken by the client when that was last looked at
};
struct Replying : Flow {};     // the response is passed on
struct Tunnel : Flow {         // the connection has been upgraded, and bytes go both ways
  Instant hang_up_at = never;  // it has been closed by this node, and both ends have until then
};

// --- events

enum class Event : std::uint8_t {
  start,             // this node takes the request on
  ring_changed,      // the ring is another one, or this node has joined
  app_restarts,      // the attempt is for this node's app, which restarts
  app_is_back,       // it answers again
  key_moved,         // while the request waited for the app, the ring gave its key to another member
  slots_taken,       // the attempt has to wait for a slot at the app
  slot_free,         // it has one
  body_awaited,      // the attempt has to wait for its body before it asks for its key's turn
  body_ready,        // enough of the body has come
  key_taken,         // the attempt has to wait for its key's turn or state
  key_free,          // it has both
  limit_reached,     // the receiver has as many requests as it may have, and none may wait
  fault_injected,    // the attempt is to arrive late or never
  body_arrived,      // a piece of the request's body
  accepted,          // the receiver has the request and takes the rest of its body
  failed,            // the attempt ended without a response head
  app_unreachable,   // no connection to this node's app
  app_refused,       // the app is done with the connection, and has surely not run the request
  stale_connection,  // the app closed a kept connection instead of answering on it
  client_left,       // nobody waits for the response, but the app is running the request in its key's turn
  response_waits,    // the response has to wait for the store
  response_settled,  // the store has answered: the response goes on, or the attempt fails
  response_began,    // the head of a response has come
  upgraded,          // the app has switched protocols
  piece_passed,      // a piece of the response went to the client's connection
  half_closed,       // one end of a tunnel has ended its half
  tunnel_closed,     // this node closes a tunnel
  ended,             // the response is complete, or the client is gone
  timeout,           // wake_at() has come
  cut,               // this node has to leave
};
inline constexpr std::size_t event_count = static_cast<std::size_t>(Event::cut) + 1;

// --- actions, beside those of Routing: SendToPeer, SendToApp, Wait, GiveUp

struct Nothing {
  friend bool operator==(const Nothing&, const Nothing&) = default;
};
struct AwaitApp {  // wait in the queue for the app, without a slot there
  friend bool operator==(const AwaitApp&, const AwaitApp&) = default;
};
// The attempt goes on at this node's app.
struct Proceed {
  enum class From : std::uint8_t {
    limits,      // ask for a slot first
    slot,        // it has one
    connection,  // it was sent before; use another connection
  };
  From from;
  friend bool operator==(const Proceed&, const Proceed&) = default;
};
struct Deliver {  // the injected delay is over
  bool lost;      // the attempt fails now
  friend bool operator==(const Deliver&, const Deliver&) = default;
};
struct AllowBody {  // tell the client that its body may come
  friend bool operator==(const AllowBody&, const AllowBody&) = default;
};
struct BecomeStream {  // try to count it as a stream, then call became_stream()
  friend bool operator==(const BecomeStream&, const BecomeStream&) = default;
};
struct CountAsQueued {  // it waits long for its key: from now on it counts only in the limits of that key
  friend bool operator==(const CountAsQueued&, const CountAsQueued&) = default;
};
struct EndEarly {  // end the response in the way that its protocol has for it
  friend bool operator==(const EndEarly&, const EndEarly&) = default;
};
struct Abort {  // break the response off: nobody must take it for whole
  friend bool operator==(const Abort&, const Abort&) = default;
};
using Action = std::variant<Nothing, SendToPeer, SendToApp, Wait, AwaitApp, Proceed, Deliver, AllowBody,
                            BecomeStream, CountAsQueued, EndEarly, Abort, GiveUp>;

// --- what the shell knows when it reports an event

struct Facts {
  Instant now;
  Cluster cluster;
  bool replayable = true;  // all that was sent of the request's body is still at hand
};

// The bytes of the request and its response at a timeout.
struct Progress {
  bool client_is_slow = false;  // the body is incomplete, and there is room for more of it
  bool sent = false;            // some of the request has left this process
  std::size_t backlog = 0;      // bytes of the response that the client has not taken
};

// How long the parts of a request may take.
struct Times {
  Duration response{};   // to the response head, counted from the last piece of the body
  bool limited = false;  // by the caller: then it counts from the start
  Duration idle{};       // between two pieces of a response; zero: the deadline is for the whole response
};

class Request {
 public:
  // As for Routing.
  Request(std::string_view self_address, RetryBudget* budget, Rng* rng, const PastRings* past)
      : routing_({}, {}, self_address, budget, rng, past) {}

  // Prepares another request. Nothing is decided before start().
  void renew(const Policy&, const Subject&, std::string_view self_address, const Times&,
             bool awaits_continue = false);

  Action start(const Facts&);
  Action ring_changed(const Facts&);
  Action app_restarts(const Facts&);
  Action app_is_back(Instant now);
  Action key_moved(const Facts&);
  void slots_taken(Instant until);
  Action slot_free(const Facts&);
  void body_awaited(Instant now);
  Action body_ready(const Facts&);
  void key_taken(Instant now);
  Action key_free(const Facts&);
  Action limit_reached(const Facts&);
  void fault_injected(Instant until, bool lost);
  // True: the client did not wait to be told that its body may come, and is to be told now.
  [[nodiscard]] bool body_arrived(Instant now);
  Action accepted(Instant now, bool body_ended);
  Action failed(const Facts&, Outcome);
  // The attempt was given up because its key has moved. It goes to the new owner, although the app may have got it.
  [[nodiscard]] Action begin_anew(const Facts&);
  // `busy`: the app is up and answers nobody who connects: its accept queue is full. `may_wait`: it restarts.
  Action app_unreachable(const Facts&, bool busy, bool may_wait);
  Action app_refused(const Facts&);
  Action stale_connection();
  // The attempt has until then, and there is no further one.
  void client_left(Instant until);
  void response_waits();
  void response_settled();
  void response_began(Instant now, bool endless);
  void upgraded(Instant now);
  // True: the timer is to be set anew, since the response waits for its client from now on.
  [[nodiscard]] bool piece_passed(Instant now, std::size_t bytes);
  void ended();
  Action timeout(const Facts&, const Progress&);
  void became_stream(Instant now, bool accepted, std::size_t backlog);
  Action cut();

  // While this node's app answers nobody: how an attempt at it is to be ended so that the key's next owner
  // gets the request; nothing: it stays. A write that may have run stays, because the app may go on with it.
  [[nodiscard]] std::optional<Outcome> leaves_hung_app(const Facts&, bool read, bool sent) const;
  Action tunnel_half_closed(Instant now, std::size_t backlog);  // from now on silence counts
  void close_tunnel(Instant hang_up_at);                        // by this node
  void allow_body() { awaits_continue_ = false; }  // after AllowBody, or when the app has said so

  [[nodiscard]] Instant wake_at() const { return wake_at_; }  // when timeout() is to be called
  [[nodiscard]] Instant deadline() const { return routing_.deadline(); }
  [[nodiscard]] const Routing& routing() const { return routing_; }

  template <class State>
  [[nodiscard]] bool is() const {
    return std::holds_alternative<State>(state_);
  }
  [[nodiscard]] bool active() const { return !is<Idle>(); }
  [[nodiscard]] bool has_response() const { return is<Replying>() || is<Tunnel>(); }
  [[nodiscard]] const Flow* flow() const;  // of the response; null before its head
  [[nodiscard]] bool accepted() const;     // by the attempt under way, or answered
  // It is at this node's app, or waits for it: what a drain waits for.
  [[nodiscard]] bool at_app() const;
  [[nodiscard]] bool is_stream() const { return flow() != nullptr && flow()->is_stream; }
  // The client waits to be told that its body may come.
  [[nodiscard]] bool awaits_continue() const { return awaits_continue_; }

  // The app may have had the request on another connection: this attempt needs a new one.
  [[nodiscard]] bool was_sent_before() const { return sent_again_ || routing_.attempts() > 1; }

  // Whether the event can come in the present state. Every event asserts it.
  [[nodiscard]] bool allows(Event) const;

 private:
  using State = std::variant<Idle, AwaitingOwner, AwaitingApp, AwaitingSlot, AwaitingBody, AwaitingKey,
                             Delayed, Attempting, AwaitingStore, Replying, Tunnel>;

  Action follow(const Step&);
  // It is at this node's app, and another member can serve it as well.
  [[nodiscard]] bool owner_is_other() const { return routing_.preferred() || routing_.substitutes(); }
  Action give_up(Failure);
  Action proceed(const Facts&, Proceed::From);
  Action body_timeout(Instant now);
  Action key_timeout(Instant now);
  Action attempt_timeout(const Facts&, const Progress&);
  Action flow_timeout(Instant now, std::size_t backlog);
  void enter(State state, Instant wake_at) {
    state_ = state;
    wake_at_ = wake_at;
  }
  void begin_flow(Flow&, Instant now, bool endless);
  [[nodiscard]] Flow& own_flow();
  [[nodiscard]] Instant idle_at(Flow&, Instant now, std::size_t backlog);
  [[nodiscard]] Instant last_moment(Instant now) const;

  Routing routing_;
  State state_;
  Times times_;
  Instant wake_at_ = never;
  bool awaits_continue_ = false;
  bool has_client_ = true;
  bool sent_again_ = false;  // by app_refused() or stale_connection(), which is allowed once
};

}  // namespace ringside::forward

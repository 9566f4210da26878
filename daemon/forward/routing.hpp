// Decides where a keyed request is sent, when it is retried, and when to give up. There is no I/O here: the
// caller (worker::HttpExchange or worker::RelayCall) carries out each action and reports how it ended.
//
// The rules (proto/spec/forwarding.md):
//
// - The member that serves the key is looked up again for every attempt.
// - A request that no app can have seen waits for an owner that accepts it: until the ring gives the key to
//   another member, until the owner responds again, or until the ring gets its first member. It never waits
//   beyond its deadline, and the caller limits how many requests may wait.
// - A request that an app may have run is retried only if that is harmless (an idempotent method, or an
//   Idempotency-Key), and at most `retries` times. A retry at this node's app also draws on the RetryBudget.
//   A request on which an app hung is retried at most once, at another member.
// - A node that receives a request for another member's key forwards it as long as hops are left. At the hop
//   limit it responds with not_owner, and the entry member looks up the owner again. However, a node that
//   owned the key a moment ago (PastRings) serves the request itself, because the members do not agree yet.
//   If the request may have run before the not_owner, its sender gets Outcome::maybe_executed and uses up a
//   retry.
// - If the owner rejects a request because its ring differs, the entry member keeps retrying for `ring_wait`.
//   Any other node returns not_owner to the entry member at once, unless an earlier attempt may have run.
// - A sticky request (part of a session) goes to one member. If that member rejects it, it is routed by its
//   key.
// - A pinned key is routed to its pin holder (the member that it is pinned to), regardless of the ring.
// - A `here_only` request goes only to this node's app, and a request for a named member only to that member.
// - A caller can require that this node owns the key (local_only), or ask for this node's app regardless of
//   the owner (prefer_local). A prefer_local request falls back to the owner if the local app has certainly
//   not run it.
//
// The entry member is the one that the client is connected to. An offer asks a less loaded member to serve a
// request in place of the owner. A detour goes through a third member when the owner is unreachable.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <variant>

#include "daemon/base/limits.hpp"
#include "daemon/base/rng.hpp"
#include "daemon/base/time.hpp"
#include "daemon/forward/past_rings.hpp"
#include "daemon/forward/retry_budget.hpp"
#include "daemon/ring/hash.hpp"

namespace ringside::forward {

// Where the caller wants a request to run.
enum class Place : std::uint8_t {
  owner,
  local_only,    // on this node if it owns the key; otherwise refused, with the owner's name
  prefer_local,  // on this node, regardless of the owner
};

struct Peer {  // a member; the string views are valid until Routing looks up the key's owner again
  std::string_view name, address;
  friend bool operator==(const Peer&, const Peer&) = default;
};

struct Policy {
  int retries = 2;                               // maximum retries of a request that may have run
  int max_hops = 2;                              // maximum hops between members per request
  Duration ring_wait = std::chrono::seconds(1);  // how long to retry ring_differs or a named member
  Duration owner_retry_delay = std::chrono::milliseconds(250);  // delay before retrying the same owner
  // Waits end this long before the deadline, so that the sender gets the cause instead of a bare timeout.
  Duration margin = limits::wait_margin;
  Duration backoff{};          // backoff before the first retry, jittered to 50-100%; 0: none
  bool asks_app_again = true;  // retry if this node's app certainly has not run it; false: give up
  Duration backoff_max{};      // upper limit of the backoff, which doubles with each retry
};

// What Routing needs to know about the request. The string that `key` points to must outlive the Routing.
struct Subject {
  std::string_view key;     // the routing key; empty if `here_only`
  int hops = 0;             // number of ringsides that have forwarded the request; 0 at the entry
  bool repeatable = false;  // idempotent method or Idempotency-Key
  Instant deadline;
  bool here_only = false;      // for this node's app, whatever the ring says
  Peer named = {};             // if set, the only member that may serve the request; must outlive the routing
  Place place = Place::owner;  // set prefer_local only while this node's app is available
  bool sticky = false;    // if the `here_only` or `named` app refuses the request, it is routed by its key
  bool uses_pin = false;  // the key may be pinned, or the request is offered to a less loaded member
};

// What this node knows about the cluster at the time of an event.
struct Cluster {
  std::uint64_t ring_version = 0;
  bool joined = true;            // this node has joined the cluster; false: the ring is not valid yet
  bool app_unavailable = false;  // nothing is listening at the address of this node's app

  // Where the request's key is served (ownership/placement.hpp).
  Peer owner{};                  // the member that serves the key; an empty address: there is none
  bool is_holder = false;        // `owner` is the key's pin holder, not its owner in the ring
  bool awaits_handover = false;  // `owner` is this node, but another member may still use the key
  bool stands_in = false;        // the ring is empty, so this node's app serves the key
  bool is_handoff = false;       // `owner` is this node only because it has yet to release the key

  Instant owner_until{};  // before the join or with an empty ring, requests wait until this time
  // The current address of the member that a sticky request is bound to. While set, the request waits for
  // that member. Empty: the member is neither alive nor suspect.
  std::string_view host_address{};
};

struct SendToPeer {  // send the request to the ringside of the member `to`
  Peer to;
  int number;  // the attempt's number, from 1
  friend bool operator==(const SendToPeer&, const SendToPeer&) = default;
};
struct SendToApp {  // send the request to this node's app
  int number;
  friend bool operator==(const SendToApp&, const SendToApp&) = default;
};
struct Wait {  // call on_wake() when the ring changes, when this node joins, or at `until`
  Instant until;
  friend bool operator==(const Wait&, const Wait&) = default;
};
enum class Failure : std::uint8_t {
  not_joined,      // this node does not know the members yet
  no_owner,        // the ring is empty
  handover,        // timed out before the other members reported whether they still use the key
  kept_here,       // another member owns the key, and the request is local_only
  not_owner,       // this node could not pass the request on to the owner; the entry routes it again
  unreachable,     // the owner does not accept the request, and the ring has not changed
  maybe_executed,  // the connection broke while the request was in flight
  timed_out,       // the deadline has passed before the first attempt, or an app may have run the request
  // Reported by Request:
  limit,          // the receiver is at its request limit
  no_slot,        // no slot at the app within forward.queue_wait
  body_late,      // the caller's timeout expired before the body was complete
  key_busy,       // the request timed out while it waited for its key's turn or state
  not_stored,     // the app has responded, but the store did not commit the change in time
  app_down,       // this node's app is not listening, and waiting would not help
  app_not_back,   // the app is restarting, and did not come back in time
  app_refused,    // the app refused the request on two connections
  no_connection,  // the receiver accepted no connection in time
  no_answer,      // an attempt is in flight, and the deadline has passed
  delayed,        // an injected fault has delayed the attempt beyond the deadline
  leaving,        // this node has to leave while the request is still waiting
  leaving_busy,   // this node has to leave, and the app has not responded yet
};
struct GiveUp {
  Failure why;
  bool executed_maybe;  // some attempt may have reached an app
  friend bool operator==(const GiveUp&, const GiveUp&) = default;
};
using Step = std::variant<SendToPeer, SendToApp, Wait, GiveUp>;

// The result of an attempt that ended without response headers.
enum class Outcome : std::uint8_t {
  not_sent,        // nothing was sent, because the owner is known to be unresponsive
  declined,        // a member declined an offer or a detour, and the caller has picked another route
  not_executed,    // connect refused, REFUSED_STREAM, stream id above a GOAWAY's, 503 with executed: no
  ring_differs,    // refused by a ringside whose ring names another owner, or that has not joined yet
  maybe_executed,  // any failure after the request was sent
  outdated,        // the app has run the request alongside others, one of which changed the key first
  app_hangs,       // this node's app hangs with the request, and the key has moved to another member
};

class Routing {
 public:
  // `self_address` is this node's address in the ring. Like the key and the pointer arguments, it must
  // outlive the Routing. A null `budget` means no retry budget, a null `rng` means no jitter, and a null
  // `past` means that past rings are not considered.
  Routing(const Policy& policy, const Subject& subject, std::string_view self_address,
          RetryBudget* budget = nullptr, Rng* rng = nullptr, const PastRings* past = nullptr)
      : policy_(policy),
        subject_(subject),
        self_address_(self_address),
        budget_(budget),
        rng_(rng),
        past_rings_(past) {
    key_hash_ = subject.key.empty() ? 0 : ring::fingerprint32(subject.key);
  }

  // Resets the routing for another request and reuses its memory. This node's address may have changed.
  void renew(const Policy&, const Subject&, std::string_view self_address);

  // Call once, before any other event.
  Step start(Instant now, const Cluster&);
  // Call only while an attempt is in flight. `replayable`: the part of the request sent so far is still
  // buffered.
  Step on_failure(Instant now, Outcome, bool replayable, const Cluster&);
  // Call only after a Wait.
  Step on_wake(Instant now, const Cluster&);

  // Whether an attempt that may have run could be retried. See on_failure() for `replayable`.
  [[nodiscard]] bool may_repeat(bool replayable) const {
    return replayable && subject_.repeatable && repeats_left() > 0;
  }

  // Whether a sticky request is still bound to the member that it began with.
  [[nodiscard]] bool sticks() const { return subject_.sticky; }

  // Whether this node's app may still serve the request. The ring may have changed since the SendToApp.
  [[nodiscard]] bool is_ours(const Cluster&) const;

  // Whether this node owned the key recently, its app is available, and the key is not pinned to another
  // member.
  [[nodiscard]] bool owned_lately(Instant now, const Cluster& cluster) const {
    return past_rings_ != nullptr && !cluster.app_unavailable && follows_ring() && !subject_.uses_pin &&
           !cluster.is_holder && past_rings_->owned(now, subject_.key, self_address_);
  }

  // Records that the current attempt may have reached the app. The attempt continues.
  void may_have_run() { executed_maybe_ = true; }
  void extend(Instant deadline) { subject_.deadline = deadline; }  // e.g. while the body is arriving

  [[nodiscard]] Instant deadline() const { return subject_.deadline; }
  // The last attempt was for this node's app.
  [[nodiscard]] bool local() const { return is_at_local_app_; }
  // Whether the current attempt runs here because of Place::prefer_local, although another member is owner.
  [[nodiscard]] bool preferred() const { return runs_here_by_preference_; }
  // Whether the attempt runs here although another member owns the key. That happens if this node owned the
  // key recently and the members' rings still differ.
  [[nodiscard]] bool substitutes() const { return runs_as_former_owner_; }
  // Whether the last attempt went to the key's pin holder rather than to its owner in the ring.
  [[nodiscard]] bool to_holder() const { return to_holder_; }
  // Whether this node owns the key, but is waiting for former owners to report whether they still use it.
  [[nodiscard]] bool awaits_handover() const { return state_ == State::no_owner && at_own_app(); }
  // The hash of the key; 0 without a key.
  [[nodiscard]] std::uint32_t key_hash() const { return key_hash_; }
  [[nodiscard]] bool executed_maybe() const { return executed_maybe_; }
  [[nodiscard]] int attempts() const { return attempts_; }
  [[nodiscard]] int repeats_left() const { return policy_.retries - retries_used_; }
  // Whether the request has waited for a new or first owner, or was waiting at the former owner when the key
  // moved. Such requests all arrive in a burst.
  [[nodiscard]] bool has_waited() const { return has_waited_; }
  // Whether the key's owner has changed between two attempts.
  [[nodiscard]] bool rerouted() const { return rerouted_; }
  // The name of the last owner tried; may be empty.
  [[nodiscard]] const std::string& owner() const { return owner_; }
  [[nodiscard]] const std::string& owner_address() const { return owner_address_; }  // address of owner()

 private:
  enum class State : std::uint8_t {
    idle,
    trying,    // an attempt is in flight
    no_owner,  // waits until a member owns the key
    refused,   // the attempt did not run; waits to retry the owner, or for the ring to name another owner
    backoff,   // waits before retrying a request that may have run
    over,
  };

  Step try_owner(Instant now, const Cluster&);
  Step serve_here();
  // Serves the request here in place of the owner, because this node owned the key recently.
  Step serve_as_former_owner() {
    runs_as_former_owner_ = true;
    return serve_here();
  }
  Step send_to_app() {
    is_at_local_app_ = true;
    return SendToApp{++attempts_};
  }
  Step send_to_owner() {
    is_at_local_app_ = false;
    return SendToPeer{{owner_, owner_address_}, ++attempts_};
  }
  // Waits for former owners to report whether they still use the key.
  Step wait_for_handover(Instant now);
  Step wait_for_owner(Instant now, Failure, const Cluster&);
  // Handles an attempt that has certainly not reached an app.
  Step after_refusal(Instant now, bool receiver_ring_differs, const Cluster&);
  Step wait_to_retry_owner(Instant now, const Cluster&);
  // Routes a sticky request by its key from now on.
  Step fall_back_to_key(Instant now, const Cluster&);
  // Retries a request that may have run.
  Step retry_after_possible_run(Instant now, Outcome, const Cluster&);
  Step back_off(Instant now, const Cluster&);
  Step retry_within_budget(Instant now, const Cluster&);
  Step wait(State state, Instant until) {
    state_ = state;
    has_waited_ = has_waited_ || state == State::no_owner;
    return Wait{until};
  }
  Step give_up(Failure why) {
    state_ = State::over;
    return GiveUp{why, executed_maybe_};
  }
  [[nodiscard]] std::string_view serving_address(const Cluster&) const;
  [[nodiscard]] bool has_moved(const Cluster&) const;
  // Whether the last owner lookup is still valid. Always false for a pinned key, which can move without a
  // ring change.
  [[nodiscard]] bool lookup_is_current(const Cluster& cluster) const {
    return cluster.ring_version == ring_version_ && !subject_.uses_pin && !to_holder_;
  }
  [[nodiscard]] bool follows_ring() const { return !subject_.here_only && subject_.named.address.empty(); }
  [[nodiscard]] bool at_own_app() const { return subject_.here_only || owner_address_ == self_address_; }
  [[nodiscard]] Instant wait_deadline() const { return subject_.deadline - margin_; }
  [[nodiscard]] Instant owner_retry_deadline(const Cluster& cluster) const {
    return rings_differ_ || (!follows_ring() && cluster.host_address.empty())
               ? std::min(wait_deadline(), ring_wait_ends_at_)
               : wait_deadline();
  }

  Policy policy_;
  Subject subject_;
  std::string_view self_address_;
  RetryBudget* budget_;
  Rng* rng_;
  const PastRings* past_rings_;
  std::string owner_;
  std::string owner_address_;
  std::uint32_t key_hash_ = 0;
  std::uint64_t ring_version_ = 0;  // the ring's version at the last lookup
  Duration margin_{};
  State state_ = State::idle;
  Instant resume_at_ = never;          // when the delay in State::refused or State::backoff ends
  Instant ring_wait_ends_at_ = never;  // when Policy::ring_wait expires; never: that wait has not begun
  int attempts_ = 0;
  // Retries used so far. Only those after an attempt that may have run count.
  int retries_used_ = 0;
  bool executed_maybe_ = false;
  bool rerouted_ = false;
  bool has_waited_ = false;
  bool runs_here_by_preference_ = false;
  bool runs_as_former_owner_ = false;
  bool to_holder_ = false;
  bool is_at_local_app_ = false;
  bool rings_differ_ = false;  // the last attempt was refused by a ringside whose ring differs
  bool waited_for_budget_ =
      false;  // retry_within_budget() has already postponed this retry once for lack of budget
};

}  // namespace ringside::forward

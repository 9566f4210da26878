// Decides where each attempt of a request goes. A pin holder is the member that a key is pinned to,
// regardless of the ring. A detour goes through a third member when the target is unreachable. A key's turn
// is a request's right to use the key: exclusive for a write, shared among reads.
#include "daemon/forward/routing.hpp"

#include <algorithm>
#include <utility>

#include "daemon/base/assert.hpp"

namespace ringside::forward {

void Routing::renew(const Policy& policy, const Subject& subject, std::string_view self_address) {
  policy_ = policy;
  subject_ = subject;
  self_address_ = self_address;
  owner_.clear();
  owner_address_.clear();
  ring_version_ = 0;
  margin_ = {};
  state_ = State::idle;
  resume_at_ = ring_wait_ends_at_ = never;
  attempts_ = retries_used_ = 0;
  executed_maybe_ = rerouted_ = runs_here_by_preference_ = runs_as_former_owner_ = to_holder_ =
      is_at_local_app_ = rings_differ_ = waited_for_budget_ = has_waited_ = false;
  key_hash_ = subject.key.empty() ? 0 : ring::fingerprint32(subject.key);
}

Step Routing::start(Instant now, const Cluster& cluster) {
  RINGSIDE_ASSERT(state_ == State::idle);
  if (now >= subject_.deadline) return give_up(Failure::timed_out);
  margin_ = std::min<Duration>(policy_.margin, (subject_.deadline - now) / 10);
  return try_owner(now, cluster);
}

Step Routing::try_owner(Instant now, const Cluster& cluster) {
  state_ = State::trying;
  const bool ring_is_new = std::exchange(ring_version_, cluster.ring_version) != cluster.ring_version;
  runs_as_former_owner_ = false;
  to_holder_ = cluster.is_holder;
  if (subject_.here_only) return send_to_app();
  if (!follows_ring()) {
    owner_ = subject_.named.name;
    owner_address_ = cluster.host_address.empty() ? subject_.named.address : cluster.host_address;
    return send_to_owner();
  }
  if (!cluster.joined) return wait_for_owner(now, Failure::not_joined, cluster);
  const Peer& owner = cluster.owner;
  if (cluster.stands_in && cluster.awaits_handover) return wait_for_handover(now);
  if (owner.address.empty())
    return cluster.stands_in ? serve_here() : wait_for_owner(now, Failure::no_owner, cluster);
  const bool owner_is_new = owner.address != owner_address_;
  if (attempts_ > 0 && owner_is_new) rerouted_ = true;
  if (rerouted_ || (ring_is_new && !owner_address_.empty())) has_waited_ = true;
  if (ring_is_new || owner_is_new) ring_wait_ends_at_ = never;  // Policy::ring_wait starts again
  owner_ = owner.name;
  owner_address_ = owner.address;
  runs_here_by_preference_ = false;
  if (owner.address == self_address_) return cluster.awaits_handover ? wait_for_handover(now) : send_to_app();
  if (subject_.place == Place::local_only) return give_up(Failure::kept_here);
  if (subject_.place == Place::prefer_local && attempts_ == 0) {
    runs_here_by_preference_ = true;
    return send_to_app();
  }
  // Allow one extra hop to reach a pin holder, because a detour may have used up the others.
  if (subject_.hops >= policy_.max_hops + (cluster.is_holder ? 1 : 0))
    return owned_lately(now, cluster) ? serve_as_former_owner() : give_up(Failure::not_owner);
  return send_to_owner();
}

// Sends the request to this node's app although the ring does not name this node as the key's owner.
Step Routing::serve_here() {
  state_ = State::trying;
  owner_address_ = self_address_;
  return send_to_app();
}

Step Routing::wait_for_handover(Instant now) {
  return now < wait_deadline() ? wait(State::no_owner, wait_deadline()) : give_up(Failure::handover);
}

Step Routing::wait_for_owner(Instant now, Failure why, const Cluster& cluster) {
  const Instant until = std::min(wait_deadline(), cluster.owner_until);
  return now >= until ? give_up(why) : wait(State::no_owner, until);
}

Step Routing::on_failure(Instant now, Outcome outcome, bool replayable, const Cluster& cluster) {
  RINGSIDE_ASSERT(state_ == State::trying && attempts_ > 0);
  const bool may_have_run =
      outcome == Outcome::maybe_executed || outcome == Outcome::outdated || outcome == Outcome::app_hangs;
  if (may_have_run) executed_maybe_ = true;
  if (outcome == Outcome::not_sent || outcome == Outcome::declined) --attempts_;
  const bool is_past_deadline = now >= subject_.deadline;
  if (is_past_deadline && (executed_maybe_ || (is_at_local_app_ && !cluster.app_unavailable)))
    return give_up(Failure::timed_out);
  if (may_have_run)
    return may_repeat(replayable) ? retry_after_possible_run(now, outcome, cluster)
                                  : give_up(Failure::maybe_executed);
  const bool receiver_ring_differs = outcome == Outcome::ring_differs;
  if (is_past_deadline || !replayable)
    return give_up(receiver_ring_differs && subject_.hops > 0 ? Failure::not_owner : Failure::unreachable);
  return outcome == Outcome::declined ? try_owner(now, cluster)
                                      : after_refusal(now, receiver_ring_differs, cluster);
}

// Decides the next step after an attempt that has certainly not reached an app.
Step Routing::after_refusal(Instant now, bool receiver_ring_differs, const Cluster& cluster) {
  if (subject_.sticky && (receiver_ring_differs || subject_.here_only)) return fall_back_to_key(now, cluster);
  rings_differ_ = receiver_ring_differs;
  const bool owner_is_other = runs_here_by_preference_ || (runs_as_former_owner_ && cluster.app_unavailable);
  if (cluster.ring_version != ring_version_ || owner_is_other || has_moved(cluster))
    return try_owner(now, cluster);
  if (receiver_ring_differs && subject_.hops > 0) {
    if (owned_lately(now, cluster)) return serve_as_former_owner();
    // If the request may have run, not_owner would use up one of the sender's retries, so keep trying here.
    if (!executed_maybe_) return give_up(Failure::not_owner);
  }
  if (subject_.here_only || (is_at_local_app_ && !policy_.asks_app_again))
    return give_up(Failure::unreachable);
  // An attempt that waited for its key's turn had been accepted at first, so its rejection starts a new
  // ring_wait.
  if (receiver_ring_differs && subject_.uses_pin && now - policy_.owner_retry_delay > resume_at_)
    ring_wait_ends_at_ = never;
  ring_wait_ends_at_ = receiver_ring_differs || !follows_ring()
                           ? std::min(ring_wait_ends_at_, now + policy_.ring_wait)
                           : never;
  resume_at_ = now + policy_.owner_retry_delay;
  return wait_to_retry_owner(now, cluster);
}

Step Routing::wait_to_retry_owner(Instant now, const Cluster& cluster) {
  const Instant until = owner_retry_deadline(cluster);
  if (now < until) return wait(State::refused, std::min(until, resume_at_));
  if (subject_.sticky && cluster.host_address.empty()) return fall_back_to_key(now, cluster);
  if (rings_differ_ && owned_lately(now, cluster)) return serve_as_former_owner();
  return give_up(Failure::unreachable);
}

// Routes a sticky request by its key from now on, because the session's member no longer accepts the request.
Step Routing::fall_back_to_key(Instant now, const Cluster& cluster) {
  subject_.sticky = subject_.here_only = false;
  subject_.named = {};
  ring_wait_ends_at_ = never;
  return try_owner(now, cluster);
}

Step Routing::retry_after_possible_run(Instant now, Outcome outcome, const Cluster& cluster) {
  const bool hangs = outcome == Outcome::app_hangs;
  RINGSIDE_ASSERT(!hangs || has_moved(cluster));
  rings_differ_ = waited_for_budget_ = false;
  if (outcome != Outcome::outdated && !has_moved(cluster)) return back_off(now, cluster);
  // The request has not failed at the app that gets it now, so it needs neither backoff nor retry budget.
  retries_used_ = hangs ? policy_.retries : retries_used_ + 1;
  return try_owner(now, cluster);
}

// Half of the backoff is jitter, so that requests that failed together are not retried together.
Step Routing::back_off(Instant now, const Cluster& cluster) {
  Duration pause = policy_.backoff;
  for (int i = 0; i < retries_used_ && pause < policy_.backoff_max; ++i) pause *= 2;
  pause = std::min(pause, std::max(policy_.backoff, policy_.backoff_max));
  if (pause <= Duration::zero()) return retry_within_budget(now, cluster);
  const auto half = static_cast<std::uint64_t>(pause.count()) / 2;
  if (rng_ != nullptr) pause -= Duration(static_cast<Duration::rep>(rng_->below(half + 1)));
  resume_at_ = now + pause;
  return wait(State::backoff, std::min(resume_at_, subject_.deadline));
}

// Retries the request. Only retries at this node's running app draw on the retry budget. If the budget is
// exhausted, the request backs off once more before it fails, because the app may turn out to be down in the
// meantime.
Step Routing::retry_within_budget(Instant now, const Cluster& cluster) {
  const bool may_retry = !at_own_app() || cluster.app_unavailable || budget_ == nullptr || budget_->take(now);
  if (!may_retry)
    return std::exchange(waited_for_budget_, true) ? give_up(Failure::maybe_executed)
                                                   : back_off(now, cluster);
  ++retries_used_;
  return try_owner(now, cluster);
}

// Returns the address of the member that serves the key, or an empty string if there is none. This must agree
// with try_owner(), or a request would be rerouted in a tight loop.
std::string_view Routing::serving_address(const Cluster& cluster) const {
  return cluster.stands_in ? self_address_ : cluster.owner.address;
}

bool Routing::is_ours(const Cluster& cluster) const {
  return subject_.here_only || lookup_is_current(cluster) ||
         (serving_address(cluster) == self_address_ && !cluster.awaits_handover);
}

// Whether the key now has another owner, an owner at another address, or no owner.
bool Routing::has_moved(const Cluster& cluster) const {
  return follows_ring() && !lookup_is_current(cluster) && serving_address(cluster) != owner_address_;
}

Step Routing::on_wake(Instant now, const Cluster& cluster) {
  RINGSIDE_ASSERT(state_ == State::no_owner || state_ == State::refused || state_ == State::backoff);
  if (now >= subject_.deadline && executed_maybe_) return give_up(Failure::timed_out);
  if (now >= subject_.deadline && state_ == State::refused) return give_up(Failure::unreachable);
  if (now >= subject_.deadline) {
    if (!cluster.joined) return give_up(Failure::not_joined);
    return give_up(cluster.owner.address.empty() ? Failure::no_owner : Failure::handover);
  }
  if (state_ == State::no_owner) return try_owner(now, cluster);
  if (has_moved(cluster)) {
    has_waited_ = true;
    if (state_ == State::backoff) ++retries_used_;
    return try_owner(now, cluster);
  }
  ring_version_ = cluster.ring_version;  // the key has not moved, even if the ring has changed
  if (state_ == State::backoff)
    return now >= resume_at_ ? retry_within_budget(now, cluster)
                             : Step(Wait{std::min(resume_at_, subject_.deadline)});
  if (now < resume_at_ || now >= owner_retry_deadline(cluster)) return wait_to_retry_owner(now, cluster);
  if (!at_own_app() || !cluster.app_unavailable) return try_owner(now, cluster);
  resume_at_ = now + policy_.owner_retry_delay;
  return wait_to_retry_owner(now, cluster);
}

}  // namespace ringside::forward

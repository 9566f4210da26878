// The state machine of one forwarded request. A key's turn is a request's right to use the key: exclusive for
// a write, shared among reads. A slot is one of the app.max_concurrency requests that the app may handle at
// once. An "endless" response is one that may be silent indefinitely, such as an event stream.
#include "daemon/forward/request.hpp"

#include <array>
#include <initializer_list>
#include <type_traits>
#include <utility>

#include "daemon/base/assert.hpp"
#include "daemon/base/limits.hpp"

namespace ringside::forward {
namespace {

constexpr std::uint32_t set_of(std::initializer_list<Event> events) {
  std::uint32_t set = 0;
  for (const Event event : events) set |= 1U << static_cast<unsigned>(event);
  return set;
}

// The set of events that each state allows, in the order of Request::State.
constexpr std::array<std::uint32_t, 11> allowed_events{
    set_of({Event::start}),
    set_of({Event::ring_changed, Event::body_arrived, Event::timeout, Event::ended, Event::cut}),
    set_of({Event::app_is_back, Event::key_moved, Event::body_arrived, Event::timeout, Event::ended,
            Event::cut}),
    set_of({Event::slot_free, Event::body_arrived, Event::timeout, Event::ended, Event::cut}),
    set_of({Event::body_ready, Event::body_arrived, Event::timeout, Event::ended, Event::cut}),
    set_of({Event::key_free, Event::body_arrived, Event::timeout, Event::ended, Event::cut}),
    set_of({Event::body_arrived, Event::timeout, Event::ended, Event::cut}),
    set_of({Event::app_restarts, Event::slots_taken, Event::body_awaited, Event::key_awaited,
            Event::limit_reached, Event::fault_injected, Event::body_arrived, Event::accepted, Event::failed,
            Event::app_unreachable, Event::app_refused, Event::stale_connection, Event::client_left,
            Event::response_waits, Event::response_began, Event::upgraded, Event::timeout, Event::ended,
            Event::cut}),
    set_of({Event::response_settled, Event::client_left, Event::body_arrived, Event::accepted, Event::timeout,
            Event::ended, Event::cut}),
    set_of({Event::body_arrived, Event::accepted, Event::client_left, Event::piece_passed, Event::timeout,
            Event::ended, Event::cut}),
    set_of({Event::accepted, Event::piece_passed, Event::half_closed, Event::tunnel_closed, Event::timeout,
            Event::ended, Event::cut}),
};
static_assert(event_count <= 32);

}  // namespace

bool Request::allows(Event event) const {
  static_assert(std::variant_size_v<State> == allowed_events.size());
  return (allowed_events[state_.index()] >> static_cast<unsigned>(event) & 1U) != 0;
}

void Request::renew(const Policy& policy, const Subject& subject, std::string_view self_address,
                    const Times& times, bool awaits_continue) {
  RINGSIDE_ASSERT(!active());
  routing_.renew(policy, subject, self_address);
  times_ = times;
  awaits_continue_ = awaits_continue;
  has_client_ = true;
  was_resent_ = false;
}

Action Request::start(const Facts& facts) {
  RINGSIDE_ASSERT(allows(Event::start));
  return apply_step(routing_.start(facts.now, facts.cluster));
}

// Applies a decision of Routing.
Action Request::apply_step(const Step& step) {
  if (const auto* attempt = std::get_if<SendToPeer>(&step)) {
    enter_state(Attempting{}, deadline());
    return *attempt;
  }
  if (const auto* local = std::get_if<SendToApp>(&step)) {
    enter_state(Attempting{}, deadline());
    return *local;
  }
  if (const auto* wait = std::get_if<Wait>(&step)) {
    enter_state(AwaitingOwner{}, wait->until);
    return *wait;
  }
  return give_up(std::get<GiveUp>(step).why);
}

Action Request::give_up(Failure why) {
  enter_state(Idle{}, never);
  return GiveUp{why, routing_.executed_maybe()};
}

// --- waiting

Action Request::ring_changed(const Facts& facts) {
  RINGSIDE_ASSERT(allows(Event::ring_changed));
  return apply_step(routing_.on_wake(facts.now, facts.cluster));
}

// Returns when to stop waiting. That is just before the deadline, so that the error still reaches the sender
// in time.
Instant Request::wait_deadline(Instant now) const {
  return deadline() - std::min<Duration>(limits::wait_margin, (deadline() - now) / 10);
}

Action Request::app_restarts(const Facts& facts) {
  RINGSIDE_ASSERT(allows(Event::app_restarts) && at_app());
  if (owner_is_other(facts)) return failed(facts, Outcome::not_executed);
  enter_state(AwaitingApp{}, wait_deadline(facts.now));
  return AwaitApp{};
}

Action Request::app_is_back(Instant now) {
  RINGSIDE_ASSERT(allows(Event::app_is_back));
  enter_state(Attempting{}, std::max(now, deadline()));
  return Proceed{Proceed::From::limits};
}

Action Request::key_moved(const Facts& facts) {
  RINGSIDE_ASSERT(allows(Event::key_moved));
  return apply_step(routing_.on_failure(facts.now, Outcome::not_executed, facts.replayable, facts.cluster));
}

void Request::slots_taken(Instant until) {
  RINGSIDE_ASSERT(allows(Event::slots_taken) && at_app());
  enter_state(AwaitingSlot{}, std::min(deadline(), until));
}

// Continues after a wait. Routes the request again if its key has moved to another member meanwhile, because
// the app must get only requests for this node's keys.
Action Request::proceed(const Facts& facts, Proceed::From from) {
  if (!routing_.is_ours(facts.cluster))
    return apply_step(routing_.on_failure(facts.now, Outcome::not_executed, facts.replayable, facts.cluster));
  enter_state(Attempting{}, deadline());
  return Proceed{from};
}

Action Request::slot_free(const Facts& facts) {
  RINGSIDE_ASSERT(allows(Event::slot_free));
  return proceed(facts, Proceed::From::slot);
}

void Request::body_awaited(Instant now) {
  RINGSIDE_ASSERT(allows(Event::body_awaited) && at_app());
  enter_state(AwaitingBody{now},
              std::min<Instant>(times_.limited ? deadline() : never, now + limits::queued_grace));
}

Action Request::body_ready(const Facts& facts) {
  RINGSIDE_ASSERT(allows(Event::body_ready));
  if (!times_.limited) routing_.extend(facts.now + times_.response);
  return proceed(facts, Proceed::From::limits);
}

// Handles the timer in AwaitingBody. Returns AskForBody after limits::continue_time, because the member that
// forwards the request may have a smaller forward.retry.buffer than this one. A stalled client is timed out
// elsewhere, after limits::body_grace.
Action Request::body_timeout(Instant now) {
  if (times_.limited && now >= deadline()) return give_up(Failure::body_late);
  wake_at_ = times_.limited ? deadline() : never;
  const Instant ask_at = std::get<AwaitingBody>(state_).since + limits::continue_time;
  if (now >= ask_at) return AskForBody{};
  wake_at_ = std::min(wake_at_, ask_at);
  return CountAsQueued{};
}

void Request::key_awaited(Instant now) {
  RINGSIDE_ASSERT(allows(Event::key_awaited) && at_app());
  const Instant until = wait_deadline(now);
  enter_state(AwaitingKey{until}, std::min<Instant>(until, now + limits::queued_grace));
}

Action Request::key_timeout(Instant now) {
  wake_at_ = std::get<AwaitingKey>(state_).until;
  return now >= wake_at_ ? give_up(Failure::key_busy) : CountAsQueued{};
}

// The request has its key's turn, but still has to ask for a slot at the app (Proceed::From::limits).
Action Request::key_free(const Facts& facts) {
  RINGSIDE_ASSERT(allows(Event::key_free));
  return proceed(facts, Proceed::From::limits);
}

// Fails the request, unless it has been waiting for an owner. Requests that waited all arrive in one short
// burst, so they are retried instead.
Action Request::limit_reached(const Facts& facts) {
  RINGSIDE_ASSERT(allows(Event::limit_reached));
  return routing_.has_waited() ? failed(facts, Outcome::not_executed) : give_up(Failure::limit);
}

void Request::fault_injected(Instant until, bool lost) {
  RINGSIDE_ASSERT(allows(Event::fault_injected) && !at_app());
  enter_state(Delayed{lost}, std::min(deadline(), until));
}

// --- an attempt

bool Request::body_arrived(Instant now) {
  RINGSIDE_ASSERT(allows(Event::body_arrived));
  const bool must_send_continue = std::exchange(awaits_continue_, false) && accepted();
  renew_deadline(now);
  return must_send_continue;
}

void Request::renew_deadline(Instant now) {
  if (!is<Attempting>() || times_.limited) return;
  routing_.extend(now + times_.response);
  wake_at_ = deadline();
}

Action Request::accepted(Instant now, bool body_ended) {
  RINGSIDE_ASSERT(allows(Event::accepted));
  auto* attempt = std::get_if<Attempting>(&state_);
  if (attempt == nullptr || std::exchange(attempt->accepted, true) || body_ended) return Nothing{};
  if (!awaits_continue_ || !at_app()) return AllowBody{};
  wake_at_ = std::min<Instant>(deadline(), now + limits::continue_time);  // the app may omit 100 Continue
  return Nothing{};
}

Action Request::failed(const Facts& facts, Outcome outcome) {
  RINGSIDE_ASSERT(allows(Event::failed));
  if (!has_client_) {
    if (outcome == Outcome::maybe_executed || outcome == Outcome::outdated) routing_.may_have_run();
    return give_up(Failure::maybe_executed);
  }
  return apply_step(routing_.on_failure(facts.now, outcome, facts.replayable, facts.cluster));
}

Action Request::restart_at_new_owner(const Facts& facts) {
  routing_.may_have_run();
  return failed(facts, Outcome::not_executed);
}

// Linux drops connection attempts while the accept queue is full, so an app that is up but does not accept a
// connection is only busy. Nothing of the request has been sent.
Action Request::app_unreachable(const Facts& facts, bool busy, bool may_wait) {
  RINGSIDE_ASSERT(allows(Event::app_unreachable) && at_app());
  const bool follows_key = !routing_.is_ours(facts.cluster) && facts.replayable && facts.now < deadline();
  if (busy && !routing_.preferred() && !follows_key) {
    wake_at_ = wait_deadline(facts.now);
    return facts.now < deadline() ? Proceed{Proceed::From::connection} : give_up(Failure::no_connection);
  }
  if (owner_is_other(facts) && facts.replayable) return failed(facts, Outcome::not_executed);
  if (!may_wait) return give_up(Failure::app_down);
  enter_state(AwaitingApp{}, wait_deadline(facts.now));
  return AwaitApp{};
}

Action Request::app_refused(const Facts& facts) {
  RINGSIDE_ASSERT(allows(Event::app_refused) && at_app());
  if (!has_client_ || !facts.replayable || std::exchange(was_resent_, true))
    return give_up(Failure::app_refused);
  enter_state(Attempting{}, deadline());  // the new attempt is not accepted yet
  return Proceed{Proceed::From::limits};
}

// Resends the request at once, without using the retry budget. The app has not failed: it may close a
// connection that it considers idle at any time (RFC 9112 9.5).
Action Request::stale_connection() {
  RINGSIDE_ASSERT(allows(Event::stale_connection) && at_app() && !was_resent_);
  was_resent_ = true;
  routing_.may_have_run();
  return has_client_ ? Proceed{Proceed::From::connection} : give_up(Failure::maybe_executed);
}

// Disables retries, because the client may now send its next request, and a retry could run after that one.
void Request::client_left(Instant until) {
  RINGSIDE_ASSERT(allows(Event::client_left) && at_app());
  has_client_ = false;
  if (is<Replying>()) state_ = Attempting{true};  // the rest of the response has no recipient
  routing_.extend(until);
  wake_at_ = until;
}

void Request::response_waits() {
  RINGSIDE_ASSERT(allows(Event::response_waits) && at_app());
  enter_state(AwaitingStore{}, deadline());
}

void Request::response_settled() {
  RINGSIDE_ASSERT(allows(Event::response_settled));
  enter_state(Attempting{true}, deadline());
}

std::optional<Outcome> Request::outcome_for_hung_app(const Facts& facts, bool read, bool sent) const {
  if (!is<Attempting>() || !at_app()) return std::nullopt;
  if (routing_.preferred() || routing_.is_ours(facts.cluster) || facts.cluster.awaits_handover)
    return std::nullopt;
  if (!sent) return Outcome::not_executed;
  if (!read || !routing_.may_repeat(facts.replayable)) return std::nullopt;
  return Outcome::app_hangs;
}

// --- the response

void Request::begin_flow(Flow& flow, Instant now, bool endless) {
  flow.endless = endless;
  flow.moved_at = now;
  flow.stream_at = now + limits::stream_grace;
}

void Request::response_began(Instant now, bool endless) {
  RINGSIDE_ASSERT(allows(Event::response_began));
  Replying reply;
  begin_flow(reply, now, endless);
  enter_state(reply, times_.idle == Duration::zero() ? deadline()
                                                     : std::min<Instant>(reply.stream_at, now + times_.idle));
}

void Request::upgraded(Instant now) {
  RINGSIDE_ASSERT(allows(Event::upgraded));
  Tunnel tunnel;
  begin_flow(tunnel, now, true);
  enter_state(tunnel, std::min<Instant>(tunnel.stream_at, now + times_.idle));
}

const Flow* Request::flow() const {
  if (const auto* reply = std::get_if<Replying>(&state_)) return reply;
  return std::get_if<Tunnel>(&state_);
}

Flow& Request::mutable_flow() {
  return const_cast<Flow&>(*flow());
}

// The timer of an endless response is stopped while the client is caught up, so a new piece must restart it.
bool Request::piece_passed(Instant now, std::size_t bytes) {
  RINGSIDE_ASSERT(allows(Event::piece_passed));
  Flow& flow = mutable_flow();
  if (!flow.endless) {
    flow.moved_at = now;
    return false;
  }
  const bool idle = wake_at_ == never;
  if (idle) {
    flow.taken = flow.sent;
    flow.moved_at = now;
    wake_at_ = now + times_.idle / 4;
  }
  flow.sent += bytes;
  return idle;
}

void Request::client_read(Instant now) {
  RINGSIDE_ASSERT(has_response());
  mutable_flow().moved_at = now;
}

// The time at which the response is aborted as idle.
Instant Request::idle_at(Flow& flow, Instant now, std::size_t backlog) {
  if (const auto* tunnel = std::get_if<Tunnel>(&state_); tunnel != nullptr && tunnel->hang_up_at != never)
    return tunnel->hang_up_at;
  if (flow.endless) {
    if (backlog == 0) return never;
    const std::uint64_t taken = flow.sent - std::min<std::uint64_t>(flow.sent, backlog);
    if (taken > flow.taken) {
      flow.taken = taken;
      flow.moved_at = now;
    }
  }
  return flow.moved_at + times_.idle;
}

Action Request::flow_timeout(Instant now, std::size_t backlog) {
  Flow& flow = mutable_flow();
  const Instant idle_at = this->idle_at(flow, now, backlog);
  if (now >= idle_at) return Abort{};
  if (!flow.is_stream && now >= flow.stream_at) return BecomeStream{};
  wake_at_ = flow.is_stream ? idle_at : std::min(idle_at, flow.stream_at);
  if (flow.endless && idle_at != never) wake_at_ = std::min<Instant>(wake_at_, now + times_.idle / 4);
  return Nothing{};
}

// `accepted` says whether the response fit within the limit on streams. If it did not, it still counts as a
// request in flight, and BecomeStream is returned again later.
void Request::became_stream(Instant now, bool accepted, std::size_t backlog) {
  Flow& flow = mutable_flow();
  flow.is_stream = accepted;
  if (!accepted) flow.stream_at = now + limits::stream_grace;
  (void)flow_timeout(now, backlog);
}

Action Request::tunnel_half_closed(Instant now, std::size_t backlog) {
  RINGSIDE_ASSERT(allows(Event::half_closed));
  auto& tunnel = std::get<Tunnel>(state_);
  tunnel.endless = false;
  tunnel.moved_at = now;
  return flow_timeout(now, backlog);
}

void Request::close_tunnel(Instant hang_up_at) {
  RINGSIDE_ASSERT(allows(Event::tunnel_closed));
  std::get<Tunnel>(state_).hang_up_at = wake_at_ = hang_up_at;
}

// --- timeouts and the end of the request

Action Request::timeout(const Facts& facts, const Progress& progress) {
  RINGSIDE_ASSERT(allows(Event::timeout));
  if (is<AwaitingOwner>()) return apply_step(routing_.on_wake(facts.now, facts.cluster));
  if (is<AwaitingApp>()) return give_up(Failure::app_not_back);
  if (is<AwaitingSlot>()) return give_up(Failure::no_slot);
  if (is<AwaitingBody>()) return body_timeout(facts.now);
  if (is<AwaitingKey>()) return key_timeout(facts.now);
  if (is<AwaitingStore>()) {
    routing_.may_have_run();
    return give_up(Failure::not_stored);
  }
  if (const auto* delayed = std::get_if<Delayed>(&state_)) {
    if (facts.now >= deadline()) return give_up(Failure::delayed);
    const bool lost = delayed->lost;
    enter_state(Attempting{}, deadline());
    return Deliver{lost};
  }
  if (is<Attempting>()) return attempt_timeout(facts, progress);
  if (times_.idle == Duration::zero()) return give_up(Failure::no_answer);
  return flow_timeout(facts.now, progress.backlog);
}

Action Request::attempt_timeout(const Facts& facts, const Progress& progress) {
  if (awaits_continue_ && accepted() && facts.now < deadline()) {
    wake_at_ = deadline();
    return AllowBody{};
  }
  // A slow upload extends the deadline. If it stalls, the client connection ends it (limits::body_grace).
  if (progress.client_is_slow && !awaits_continue_ && !times_.limited) {
    routing_.extend(facts.now + times_.response);
    wake_at_ = deadline();
    return Nothing{};
  }
  if (!progress.sent) return give_up(Failure::no_connection);
  if (facts.now >= deadline()) {
    routing_.may_have_run();
    return give_up(Failure::no_answer);
  }
  wake_at_ = deadline();
  return Nothing{};
}

Action Request::cut() {
  RINGSIDE_ASSERT(allows(Event::cut));
  if (has_response()) return EndEarly{};
  return give_up(is<Attempting>() || is<AwaitingStore>() ? Failure::leaving_busy : Failure::leaving);
}

void Request::ended() {
  enter_state(Idle{}, never);
}

bool Request::accepted() const {
  const auto* attempt = std::get_if<Attempting>(&state_);
  return attempt == nullptr ? is<AwaitingStore>() || has_response() : attempt->accepted;
}

bool Request::at_app() const {
  if (is<Attempting>() || has_response()) return routing_.local();
  return !is<Idle>() && !is<AwaitingOwner>() && !is<Delayed>();
}

}  // namespace ringside::forward

// The last stage. It makes a request wait for one of the app's slots (app.max_concurrency), and keeps the
// slot for as long as the app may be busy with the request (decisions/0098).
//
// Each slot admits one request to the app. Uploads and event streams may use only some of the slots, called
// the share. A turn is the exclusive right to handle a request for a key.
//
// A stage is request middleware.
#pragma once

#include "daemon/key_service/key_service.hpp"
#include "daemon/worker/request/grpc.hpp"
#include "daemon/worker/stages/app.hpp"
#include "daemon/worker/stages/timing.hpp"
#include "daemon/worker/upstream/app_queue.hpp"

namespace ringside::worker {

// Returns the last of the ids in a Ringside-Call-Chain, which are separated by spaces.
[[nodiscard]] inline std::string_view last_caller(std::string_view chain) {
  return chain.substr(chain.rfind(' ') + 1);
}

class AppSlotStage final : public Stage, AppQueue::Request {
 public:
  AppSlotStage(HttpExchange& exchange, TimingStage& timing)
      : Stage(exchange),
        timing_(timing),
        share_retry_timer_(context_.timers, [this] { on_share(); }),
        stream_grace_timer_(context_.timers, [this] { end_stream_grace(); }),
        recheck_timer_(context_.timers, [this] { recheck_wait(); }) {}

  // Gives up the slot, or the place in the queue for one.
  void release() {
    share_retry_timer_.cancel();
    stream_grace_timer_.cancel();
    recheck_timer_.cancel();
    context_.app_queue->leave(*this);
  }
  // Stops counting the request towards its key's limit (forward.queue_per_key).
  void leave_key_limit() { context_.app_queue->leave_key(*this); }
  using AppQueue::Request::has_slot;
  // Whether another request has needed a slot since that time, while this one holds one.
  [[nodiscard]] bool is_slot_wanted(Instant since) const {
    return context_.app_queue->is_wanted(*this, since);
  }

  // An unread response can block an app thread just like a stalled upload, so it counts against the share of
  // slots that slow clients may use. Returns false if that share is full.
  [[nodiscard]] bool count_as_unread() { return context_.app_queue->enter_unread(*this); }
  // Undoes count_as_unread().
  void count_as_read() { context_.app_queue->leave_share(*this); }

  // Called first, with where the request came from.
  void on_source(RequestSource source) override {
    internal_request_wait_ =
        source.internal_request != nullptr ? source.internal_request->slot_wait : Millis();
    completes_move_ = source.internal_request != nullptr && source.internal_request->completes_move;
    workload_ = workload();
    flow_ = forward::is_call(workload_) ? last_caller(request_.metadata.callers) : request_.flow;
    grace_ended_at_.reset();
  }

  // Called before the request is sent to this node's app. Only long polls that a route declares are exempt
  // from needing a slot, because any client can ask for an event stream.
  Next on_app() override {
    if (request_.metadata.is_long_poll && !request_.is_event_stream() && exchange_.body_finished())
      return Next::go;
    if (needs_share() && !context_.app_queue->enter_share(*this, wants_event_stream()))
      return wait_for_slot();
    const auto& config = context_.config;
    // The turn queue limits a key's requests, except calls from the app, which may run in their caller's
    // turn.
    const bool is_limited_by_turn_queue = request_.has_key() && context_.key_service->gives_turns() &&
                                          request_.metadata.callers.empty() && !request_.observes();
    // Skip the per-key limit for new sessions: those on one connection share a key, but behind a load
    // balancer they come from many clients.
    const bool is_new_session =
        request_.metadata.session && !request_.metadata.uses_pin && !request_.has_session_here();
    const auto hash = request_.key.empty() || is_limited_by_turn_queue || is_new_session ||
                              request_.metadata.is_long_poll || request_.is_optimistic
                          ? std::nullopt
                          : std::optional(forwarding_.routing().key_hash());
    switch (context_.app_queue->enter(*this, hash)) {
      case AppQueue::Verdict::go: return Next::go;
      case AppQueue::Verdict::wait: return wait_for_slot();
      case AppQueue::Verdict::wait_longer:
        // The other half of the time is left for the handler.
        wait_for_slot((forwarding_.deadline() - Clock::now()) / 2);
        if (workload_ != forward::Workload::event) schedule_recheck();
        if (forward::can_wait(workload_)) act(forward::CountAsQueued{});
        break;
      case AppQueue::Verdict::key_full:
        exchange_.limit_reached(api::Code::key_queue_full, context_.metrics.full_key,
                                std::to_string(config.forward.queue_per_key) +
                                    " requests for the key are in flight (forward.queue_per_key)");
        break;
      case AppQueue::Verdict::queue_full:
        exchange_.limit_reached(
            api::Code::overloaded, context_.metrics.full_queue,
            std::to_string(config.app.queue) + " requests are waiting for the app (app.queue)");
        break;
    }
    return Next::stop;
  }

  // Called with the headers that are about to be sent to this node's app.
  void on_send(UpstreamHead&) override {
    if (exchange_.body_finished()) start_stream_grace();
  }

  Next on_body_end() override {
    if (!needs_share()) {
      if (awaits_share()) share_retry_timer_.after({});
      context_.app_queue->leave_share(*this);
    }
    start_stream_grace();
    return Next::go;
  }

  // Called before a routing decision is carried out. A retry that needs the key's turn releases its slot,
  // because the request that has the turn may need it.
  Next on_action(const forward::Action& action) override {
    const bool needs_turn = std::holds_alternative<forward::SendToApp>(action) && request_.has_key() &&
                            context_.key_service->gives_turns();
    if (leaves_app(action) || needs_turn) release();
    if (const auto* end = std::get_if<forward::GiveUp>(&action);
        end != nullptr && end->why == forward::Failure::no_slot)
      context_.metrics.full_queue_wait.add();
    return Next::go;
  }

  Next on_response(Response& response) override {
    leave_key_limit();
    if (has_slot()) context_.app_queue->note_response();
    if (grace_ended_at_ && response.head.status < 500 && !is_event_stream_response(response.head))
      context_.app_queue->slots()->record_false_stream(Clock::now());
    if (outlives_client_) {
      exchange_.finish();
      return Next::stop;
    }
    if (response.head.status == 101 ||
        (request_.metadata.is_long_poll && is_event_stream_response(response.head)))
      release();
    return Next::go;
  }

  // Called when the request's timer fires.
  Next on_timeout(const forward::Facts& facts) override {
    // A request that a key's handover is waiting for keeps its place in the queue as long as the app makes
    // progress.
    if (completes_move_ && forwarding_.is<forward::AwaitingSlot>() && facts.now < forwarding_.deadline() &&
        context_.app_queue->progress() != app_progress_at_wait_) {
      const forward::Action next = forwarding_.slot_free(facts);
      return std::holds_alternative<forward::Proceed>(next) ? wait_for_slot() : act(next);
    }
    // A client's short timeout is treated like a disconnect: the client gets an error, but the slot remains
    // taken.
    if (!exchange_.has_client() || !request_.has_caller_timeout() || !has_slot() || !awaits_response() ||
        facts.now < forwarding_.deadline() ||
        exchange_.started() + context_.config.forward.timeout <= facts.now + limits::wait_margin)
      return Next::go;
    exchange_.fail_client(forward::Failure::no_answer);
    return Next::stop;
  }

  // An app thread may keep working after the client has left, so the slot remains taken. Over HTTP/1 we
  // signal the end of the input, which stops apps that watch for it. The only such signal in HTTP/2 is a
  // stream reset, after which we could not see the handler finish, and only gRPC servers can be expected to
  // act on a reset. A recent request for an event stream continues even if it has lost its slot, because only its response
  // shows whether it was a false one.
  void on_client_left(std::optional<Instant>& until) override {
    if (until || !(has_slot() || grace_ended_at_) || !awaits_response()) return;
    const Instant now = Clock::now(), end = grace_ended_at_.value_or(now) + context_.config.forward.timeout;
    if (end <= now) return;
    const bool needs_reset = !exchange_.body_finished() || calls_grpc_method(request_.http());
    if (!exchange_.attempt().break_off_body() && needs_reset) return;
    leave_key_limit();
    outlives_client_ = true;
    until = end;
  }

  // Called when the client has closed its half of the connection.
  void on_half_close() override { leave_key_limit(); }

  // Called when the request has ended.
  void on_end() override {
    release();
    outlives_client_ = false;
  }

 private:
  // Called when the queued request gets its slot.
  void on_slot() override {
    recheck_timer_.cancel();
    act(forwarding_.slot_free(exchange_.facts()));
  }

  void schedule_recheck() {
    recheck_timer_.after(forward::is_call(workload_) ? Duration(limits::slot_deadlock_check)
                                                     : limits::slot_overdue);
  }

  // A long wait for other work is only worthwhile if it can end. This polls, because whether it can depends on the
  // requests of all workers.
  void recheck_wait() {
    if (!forwarding_.is<forward::AwaitingSlot>()) return;
    AppSlots& slots = *context_.app_queue->slots();
    if (!forward::is_call(workload_))
      slots.admit_overdue(workload_);
    else if (slots.may_be_deadlocked(*this))
      return refuse_deadlocked_call();
    schedule_recheck();
  }

  void refuse_deadlocked_call() {
    release();
    const forward::Action next = forwarding_.slot_free(exchange_.facts());
    if (!std::holds_alternative<forward::Proceed>(next)) return void(act(next));
    exchange_.limit_reached(
        api::Code::overloaded, context_.metrics.full_queue_wait,
        "all of the app's slots (app.max_concurrency) are taken by handlers that are waiting for calls");
  }

  [[nodiscard]] forward::Workload workload() const {
    using enum forward::Workload;
    if (request_.event) return event;
    if (request_.is_delivery()) return job;
    const std::string& callers = request_.metadata.callers;  // separated by spaces
    return callers.empty() ? request : callers.find(' ') == std::string::npos ? call : nested_call;
  }

  [[nodiscard]] static bool is_event_stream_response(const http::ResponseHead& head) {
    return http::is_event_stream(http::find(head.fields, http::Name::content_type).value_or(""));
  }

  // Limits how long an event stream holds its slot, because some servers send no headers until the first
  // event.
  void start_stream_grace() {
    if (request_.metadata.is_long_poll && has_slot()) stream_grace_timer_.after(limits::stream_grace);
  }

  // Any client can ask a slow page for an event stream, and would then keep a thread of the app busy without holding a
  // slot. So for some time after that has happened, these requests hold their slots until the response begins.
  void end_stream_grace() {
    if (!wants_event_stream() || !forwarding_.is<forward::Attempting>()) return release();
    const Instant now = Clock::now();
    if (!grace_ended_at_) grace_ended_at_ = now;
    if (context_.app_queue->slots()->has_false_stream(now - limits::false_stream_memory))
      return stream_grace_timer_.after(limits::stream_grace);
    release();
  }

  // Whether the request has been sent to the app, which has not begun to respond.
  [[nodiscard]] bool awaits_response() {
    return forwarding_.is<forward::Attempting>() && exchange_.attempt().active() &&
           exchange_.attempt().sent();
  }

  // Whether the request counts against the share of slots for uploads and event streams. This node's own
  // requests never count as uploads, because their body is in memory.
  [[nodiscard]] bool needs_share() const {
    return (!exchange_.body_finished() && !request_.is_own()) || wants_event_stream();
  }

  [[nodiscard]] bool wants_event_stream() const {
    return request_.metadata.is_long_poll && request_.is_event_stream();
  }

  // Event streams may wait longer than other requests, because they all reconnect at once after a deploy, and
  // an EventSource never reconnects after a 503.
  Next wait_for_slot(Duration at_least = {}) {
    const auto& config = context_.config.forward;
    app_progress_at_wait_ = context_.app_queue->progress();
    const Millis usual =
        wants_event_stream() ? config.timeout : std::max(config.queue_wait, internal_request_wait_);
    forwarding_.slots_taken(Clock::now() + std::max<Duration>(usual, at_least));
    exchange_.set_timer();
    timing_.enter(obs::Step::queue);
    return Next::stop;
  }

  // Called when the share has room for this request, which may now ask for a slot.
  void on_share() override {
    forward::Action next = forwarding_.slot_free(exchange_.facts());
    if (auto* proceed = std::get_if<forward::Proceed>(&next)) proceed->from = forward::Proceed::From::limits;
    act(next);
  }

  TimingStage& timing_;
  net::Timer share_retry_timer_;   // resumes an upload that completed while waiting for the upload share
  net::Timer stream_grace_timer_;  // pending while a request for an event stream has a slot and no response
  net::Timer recheck_timer_;       // pending while a request, a call or a job is waiting for other work
  // How long a request generated by this node may wait for a slot, if longer than forward.queue_wait.
  Millis internal_request_wait_{};
  std::optional<std::uint64_t> app_progress_at_wait_;  // AppQueue::progress() when the wait began
  // Set if it asks for an event stream, and got no response within limits::stream_grace.
  std::optional<Instant> grace_ended_at_;
  bool outlives_client_ = false;  // the request continues only to hold its slot
};

}  // namespace ringside::worker

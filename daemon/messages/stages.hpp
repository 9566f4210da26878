// The two stages of a request that delivers a message, an alarm or a reminder (decisions/0114). DeliveryStage
// runs before TurnStage, and IsolatedRetryStage runs after it.
//
// A stage is a step in the handling of a request, and TurnStage waits for the turn (exclusive access to the
// key). A message stays in the sending key's outbox until it has been handled. An isolated retry runs a
// message that is suspected of crashing the app apart from other deliveries. An attempt marker is stored
// before such an attempt and cleared by its result, so a crash leaves evidence. A receipt is the receiver's
// stored record that it has handled a message.
#pragma once

#include "daemon/messages/delivery_call.hpp"
#include "daemon/messages/job_slot_stage.hpp"
#include "daemon/messages/node.hpp"
#include "daemon/worker/stages/app.hpp"
#include "daemon/worker/stages/turn.hpp"
#include "daemon/worker/state/own_call.hpp"

namespace ringside::messages {

[[nodiscard]] inline api::Problem app_has_ended() {
  return {api::Code::app_ended, "the app or its member stopped while the message was in flight"};
}

[[nodiscard]] inline api::Problem attempt_timeout_error() {
  return {api::Code::timeout, "no response within the message's timeout"};
}

// Waits until this member's DeliveryLimiter admits the delivery. Ends the request if its message is
// cancelled or if the app dies. The message may have caused the crash, so it must not be passed on to another
// app instance.
class DeliveryStage final : public worker::Stage, DeliveryGuard::Listener {
 public:
  DeliveryStage(worker::HttpExchange& exchange, worker::TurnStage& turn_stage, JobSlotStage& slot,
                WorkerDeliveries& deliveries)
      : Stage(exchange),
        turn_stage_(turn_stage),
        turn_(turn_stage.turn()),
        slot_(slot),
        guard_(deliveries, *this) {}

  // Buffers the whole body, because we can only tell that the app has died by trying to resend the request.
  worker::Next on_start() override {
    exchange_.request_body().raise_limit(request_.http().framing.length + 1);
    guard_.begin(keys::parse_repeat_id(request_.metadata.delivery).value_or(keys::RepeatId()));
    return worker::Next::go;
  }

  // Called before an attempt goes to this member's app. Waits for the limiter if necessary.
  worker::Next on_app() override {
    if (request_.feature_field(key_wait_field).ends_with(goes_first_suffix)) turn_stage_.go_first();
    if (try_enter_limiter()) return worker::Next::go;
    forwarding_.key_awaited(Clock::now());
    exchange_.set_timer();
    return worker::Next::stop;
  }

  // Called just before the request is sent to this member's app.
  void on_send(worker::UpstreamHead& head) override {
    last_destination_ = Destination::to_app;
    guard_.mark_sent_to_app();
    const std::string_view attempt = request_.feature_field(attempt_field);
    head.add(attempt_field, attempt.empty() ? "1" : attempt);
  }

  // Called just before the request is forwarded to another member.
  void on_forward(worker::UpstreamHead& head) override {
    last_destination_ = Destination::to_member;
    for (const std::string_view name : {attempt_field, isolated_retry_field})
      if (const std::string_view value = request_.feature_field(name); !value.empty()) head.add(name, value);
  }

  // Called when the request's timer fires. Decides whether to keep waiting for the response.
  worker::Next on_timeout(const forward::Facts& facts) override {
    if (is_aborted_) return stop_waiting_for_handler();
    if (!forwarding_.is<forward::Attempting>() || facts.now < forwarding_.deadline() ||
        !exchange_.attempt().sent())
      return worker::Next::go;
    // A handler in an endless loop makes the app unavailable for all keys, so it is treated like a crash.
    if (forwarding_.at_app() && context_.view->app.state == api::AppState::down)
      return answer(app_has_ended());
    // A handler may ignore a short timeout and crash the app later. An isolated retry is therefore watched
    // for at least as long as a normal turn may last.
    const Millis message_timeout = request_.response_time(context_), usual = context_.config.forward.timeout;
    const Millis watch_time = request_.feature_field(isolated_retry_field).empty()
                                  ? message_timeout
                                  : std::max(message_timeout, usual);
    waited_ += message_timeout;
    // A remote member allows the full timeout once for queueing, and again for the turn.
    if (waited_ >= (forwarding_.at_app() ? watch_time : message_timeout + watch_time))
      return forwarding_.at_app() && message_timeout < usual ? abort(attempt_timeout_error())
                                                             : worker::Next::go;
    forwarding_.renew_deadline(facts.now);
    exchange_.set_timer();
    return worker::Next::stop;
  }

  // Called before each routing decision is carried out. Ends the request if the app has died.
  worker::Next on_action(const forward::Action& action) override {
    if (is_aborted_) return stop_waiting_for_handler();
    if (forwarding_.routing().executed_maybe() && !turn_.has_had_conflict() && shows_app_died(action)) {
      if (last_destination_ == Destination::to_app) guard_.record_app_crash();
      return answer(app_has_ended());
    }
    // An isolated retry keeps other deliveries out while it backs off before trying the same app again.
    if (worker::leaves_app(action) &&
        (last_destination_ != Destination::to_app || !std::holds_alternative<forward::Wait>(action)))
      leave_limiter();
    return worker::Next::go;
  }

  // Called when forwarding has failed. Adjusts the error code that the sender will see.
  void on_failure(forward::Failure why, api::Problem& problem) override {
    using enum forward::Failure;
    if ((why == handover || why == timed_out || why == body_late) && !forwarding_.routing().executed_maybe())
      problem.code = api::Code::overloaded;  // `timeout` would count as an attempt
    // Being cut off by a drain does not count as an attempt either. The key has been released by then, so
    // recording a failure from here would invalidate the next attempt.
    if (why == leaving_busy)
      problem.code = request_.from_member ? api::Code::overloaded : api::Code::not_owner;
  }

  // Only a response from the local app ends the delivery. Another member's response may be a refusal, after
  // which the request continues and must remain cancellable.
  worker::Next on_response(worker::Response&) override {
    if (forwarding_.routing().local()) on_end();
    last_destination_ = Destination::nowhere;
    waited_ = {};
    return worker::Next::go;
  }

  void on_end() override {
    timer_.cancel();
    guard_.end();
    is_aborted_ = false;
    last_destination_ = Destination::nowhere;
    waited_ = {};
  }

 private:
  enum class Destination : std::uint8_t { nowhere, to_app, to_member };  // where the last attempt went

  // Ends the delivery and its turn at once. An app with app.max_concurrency usually has a thread for each request, which
  // may not notice the closed connection. So the request keeps its slots until the app responds or closes its side, for at
  // most forward.timeout, like a request whose client has left.
  worker::Next abort(api::Problem problem) {
    if (context_.config.app.max_concurrency == 0 || !forwarding_.at_app() ||
        !forwarding_.is<forward::Attempting>() || !exchange_.attempt().sent() ||
        !exchange_.attempt().break_off_body())
      return answer(std::move(problem));
    on_end();
    is_aborted_ = true;
    turn_stage_.release();
    slot_.release_key();
    if (exchange_.has_client()) {
      exchange_.fail_client(std::move(problem));
    } else {
      forwarding_.client_left(Clock::now() + context_.config.forward.timeout);
      exchange_.set_timer();
    }
    return worker::Next::stop;
  }

  worker::Next stop_waiting_for_handler() {
    exchange_.finish();
    return worker::Next::stop;
  }

  // Call after an attempt was lost, to find out whether the app has died. A closed connection proves nothing,
  // because Go's server, for example, closes it after a panic. The app counts as dead only if it cannot
  // accept the request again.
  [[nodiscard]] bool shows_app_died(const forward::Action& action) const {
    using enum forward::Failure;
    const auto* const end = std::get_if<forward::GiveUp>(&action);
    const bool is_lost = std::holds_alternative<forward::Wait>(action) ||
                         std::holds_alternative<forward::SendToApp>(action) ||
                         (end != nullptr && end->why == maybe_executed);
    if (is_lost)
      return last_destination_ == Destination::to_member || context_.view->app.state != api::AppState::up;
    if (end == nullptr) return worker::leaves_app(action);
    return std::ranges::count(std::array{app_down, unreachable, kept_here, not_owner, no_owner}, end->why) >
           0;
  }

  // Returns true if the delivery may start now.
  [[nodiscard]] bool try_enter_limiter() {
    using enum DeliveryLimiter::Kind;
    const std::string_view isolated_retry_header = request_.feature_field(isolated_retry_field);
    const auto& [first, second, last] = isolated_retry_words;
    // The app has survived such a message, so it only has to stay apart from the other suspects.
    const bool was_cut_off = isolated_retry_header.starts_with(cut_off_isolated_retry);
    const auto kind = isolated_retry_header.starts_with(first)                   ? first_isolated
                      : was_cut_off || isolated_retry_header.starts_with(second) ? second_isolated
                      : isolated_retry_header.starts_with(last)                  ? last_isolated
                                                                                 : usual;
    // With a longer wait, the request would time out first and start over, indefinitely.
    Duration max_wait = std::min(request_.response_time(context_), context_.config.forward.timeout) / 2;
    if (kind == first_isolated || was_cut_off)
      max_wait = std::min<Duration>(max_wait, limits::isolated_retry_time);
    const Instant now = Clock::now(),
                  admitted_at = guard_.enter(kind, max_wait, request_.event.has_value(), now);
    if (admitted_at > now && admitted_at != never) timer_.at(admitted_at);
    return admitted_at == now;
  }

  void leave_limiter() {
    timer_.cancel();
    guard_.leave();
  }

  void on_limiter_change() override {
    if (!guard_.is_waiting()) return;
    const forward::Facts facts = exchange_.facts();
    if (!forwarding_.routing().is_ours(facts.cluster))
      leave_limiter();
    else if (!try_enter_limiter())
      return;
    act(forwarding_.key_free(facts));
  }

  void on_cancelled(const Cancelled& message) override {
    if (message.is_for(request_.key) && !forwarding_.has_response() &&
        !turn_.is(keys::Turn::State::committing) &&
        !keys::is_caller(turn_.request().transaction_id, message.callers))
      abort(message_is_gone());
  }

  worker::TurnStage& turn_stage_;
  const keys::Turn& turn_;
  JobSlotStage& slot_;
  DeliveryGuard guard_;
  Destination last_destination_ = Destination::nowhere;
  bool is_aborted_ = false;  // the request only continues to hold its slots
  Millis waited_{};          // the sum of the timeouts that have expired so far
  net::Timer timer_{context_.timers, [this] { on_limiter_change(); }};
};

// Starts the attempt's timeout. Before an isolated retry, it has the outbox store an attempt marker, which
// survives a crash of this member. By now the message has passed the limiter, holds the turn and has no
// receipt, so the marker cannot blame a message that was only waiting or has already succeeded.
class IsolatedRetryStage final : public worker::Stage {
 public:
  IsolatedRetryStage(worker::HttpExchange& exchange, worker::TurnStage& turn_stage, const Node& node,
                     JobSlotStage& slot)
      : Stage(exchange), turn_stage_(turn_stage), turn_(turn_stage.turn()), node_(node), slot_(slot) {}

  worker::Next on_start() override {
    turn_stage_.set_body_end_listener([this] { on_handler_end(); });
    return worker::Next::go;
  }

  // Called before an attempt goes to this member's app.
  worker::Next on_app() override {
    // A message that the key has sent to itself gets no receipt, so it must still be in the outbox.
    if (turn_.request().delivery && turn_.request().is_own_delivery &&
        !has_message(*turn_.snapshot(), turn_.request().delivery))
      return answer(message_is_gone());
    if (is_paused()) return postpone();
    std::string_view isolated_retry = request_.feature_field(isolated_retry_field);
    if (isolated_retry.empty() || std::exchange(has_attempt_marker_, true)) return worker::Next::go;
    if (take_until(isolated_retry, ' ') == lost_isolated_retry) return answer(app_has_ended());

    forwarding_.slots_taken(never);
    exchange_.set_timer();
    if (!marker_call_) marker_call_ = std::make_unique<worker::OwnCall>(context_);
    const std::string outbox = http::percent_decode(isolated_retry).value_or(""),
                      target = std::string(isolated_retry_path) + "?id=" + request_.metadata.delivery;
    marker_call_->send({.key = outbox, .method = "POST", .target = target, .timeout = limits::store_timeout},
                       [this](const worker::OwnCall::Answer& marked) { on_marker_response(marked.status); });
    return worker::Next::stop;
  }

  // Called just before the request is sent to the app.
  void on_send(worker::UpstreamHead&) override {
    forwarding_.renew_deadline(Clock::now());
    deadline_ = forwarding_.deadline();
    exchange_.set_timer();
  }

  // If an isolated retry leaves this app without having run, it fails, so that the sender clears its attempt
  // marker.
  worker::Next on_action(const forward::Action& action) override {
    return has_attempt_marker_ && !forwarding_.routing().executed_maybe() && worker::leaves_app(action)
               ? postpone()
               : worker::Next::go;
  }

  // Until a response of unknown length ends, the handler may still be running.
  worker::Next on_response(worker::Response& response) override {
    if (response.end || response.head.framing.kind == http::BodyKind::length) on_handler_end();
    return has_attempt_marker_ && Clock::now() > deadline_ ? answer(attempt_timeout_error())
                                                           : worker::Next::go;
  }

  void on_end() override {
    if (std::exchange(has_attempt_marker_, false) && marker_call_) marker_call_->cancel();
  }

 private:
  // The next job can start before this one is stored. Otherwise the app would be idle during each commit, and commit
  // batches would be small. An isolated retry keeps its slot, because it couldn't get one back from the deliveries that
  // wait for it if it had to run again.
  void on_handler_end() {
    if (!has_attempt_marker_) slot_.release();
  }

  // The sender has already checked for a paused path or queue, but the message may have waited a long time since then.
  // Alarms and reminders cannot be paused.
  [[nodiscard]] bool is_paused() const {
    const PausedPathsPtr paused = node_.paused();
    if (paused->patterns.empty() || forwarding_.routing().executed_maybe()) return false;
    const std::string_view target = request_.http().target;
    return (paused->has(target.substr(0, target.find('?'))) ||
            paused->has_queue(request_.feature_field(queue_field))) &&
           routes::find_callback(context_.view->callbacks, request_.http().method, target) == nullptr;
  }

  // Fails the request in a way that makes the sender retry without counting an attempt.
  worker::Next postpone() { return answer({api::Code::overloaded, "the delivery cannot start right now"}); }

  void on_marker_response(int status) {
    if (status == 412) return void(answer(message_is_gone()));
    if (status != 204 || !forwarding_.routing().is_ours(exchange_.facts().cluster)) return void(postpone());
    forwarding_.slot_free(exchange_.facts());
    act(forward::Proceed{forward::Proceed::From::limits});
  }

  worker::TurnStage& turn_stage_;
  const keys::Turn& turn_;
  const Node& node_;
  JobSlotStage& slot_;
  bool has_attempt_marker_ = false;  // the attempt marker has been stored or requested
  Instant deadline_{};               // DeliveryStage lets an isolated retry run past this deadline
  std::unique_ptr<worker::OwnCall> marker_call_;
};

}  // namespace ringside::messages

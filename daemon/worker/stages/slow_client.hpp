// Prevents a client that sends or reads slowly from harming others (decisions/0098). This stage runs both at
// the entry member and at the owner, which sees the client's pace through the flow control of the link
// between them.
//
// A request that waits for its body counts as a stream. A request is *stalled* if it has waited
// limits::stall_time for its client, and fewer than limits::stall_bytes have moved in that time. A stalled
// request is ended as soon as another request needs something that it holds.
//
// The entry member is the one that received the request from the client. A turn is the exclusive right to
// handle a request for a key. A stream is a long-lived request, limited by forward.long_lived instead of
// forward.in_flight. A stage is request middleware. A slot is one of the app.max_concurrency requests that
// the app may handle at a time.
#pragma once

#include "daemon/worker/stages/admission.hpp"

namespace ringside::worker {

class SlowClientStage final : public Stage {
 public:
  // Returns the length of a turn if the request has its key's turn and others wait for it. Otherwise nullopt.
  using ContendedTurnLength = std::function<std::optional<Millis>()>;

  SlowClientStage(HttpExchange& exchange, AdmissionStage& admission, AppSlotStage& slot,
                  ContendedTurnLength turn)
      : Stage(exchange),
        admission_(admission),
        app_slot_(slot),
        contended_turn_length_(std::move(turn)),
        timer_(context_.timers, [this] { check_client(); }) {}

  // Called before the request is routed.
  Next on_start() override {
    if (!exchange_.body_finished()) start_watching(exchange_.started(), limits::queued_grace);
    return Next::go;
  }

  Next on_body_end() override {
    if (forwarding_.has_response()) return Next::go;
    timer_.cancel();
    // Count the request as in flight again, or a short pause would let any request escape forward.in_flight.
    if (std::exchange(is_slow_upload_, false) && !forwarding_.is<forward::AwaitingKey>())
      admission_.count_in_flight();
    return Next::go;
  }

  // Most responses need watching only once they become streams, because until then they hold nothing that
  // others wait for. A long poll or event stream counts as a stream from the start.
  Next on_response(Response& response) override {
    timer_.cancel();
    if (!response.end && (holds_limit_during_response() || request_.metadata.is_long_poll))
      start_watching(Clock::now(), limits::upload_check_pause);
    return Next::go;
  }

  // Called before a routing decision is carried out.
  Next on_action(const forward::Action& action) override {
    if (std::holds_alternative<forward::BecomeStream>(action) && forwarding_.is<forward::Replying>() &&
        !timer_.pending())
      start_watching(Clock::now(), limits::upload_check_pause);
    return Next::go;
  }

  // Called when the request has ended.
  void on_end() override {
    timer_.cancel();
    is_slow_upload_ = false;
  }

 private:
  void start_watching(Instant now, Duration first_check) {
    if (request_.is_own()) return;
    checked_at_ = now;
    transferred_bytes_.reset();
    time_waited_ = {};
    app_progress_.reset();
    route_refusals_ = count_route_refusals();
    timer_.at(now + first_check);
  }

  // Runs periodically, and ends the request if its client is stalling others.
  void check_client() {
    if (!exchange_.has_client()) return;
    const Instant now = Clock::now(), before = std::exchange(checked_at_, now);
    const bool is_uploading = awaits_body();
    if (is_uploading && !forwarding_.has_response()) {
      app_slot_.leave_key_limit();
      act(forward::CountAsQueued{});
      is_slow_upload_ = true;
      if (!admission_.admit_long_lived()) {
        context_.metrics.full_in_flight.add();
        return end_request(
            {.code = api::Code::overloaded,
             .detail = "the request body is slow, and " + admission_.long_lived_limit_reason()});
      }
      if (exchange_.client_may_be_silent() && forwarding_.accepted()) return;
    }

    // Any backlog counts, because a paused upstream resumes only when most or all of it has drained.
    const bool is_unread = forwarding_.has_response() && exchange_.downstream().reply_backlog() > 0;
    const bool owes_body = is_uploading && !exchange_.client_may_be_silent(), waits = owes_body || is_unread;
    if (waits) time_waited_ += now - before;
    const bool is_stalled = has_stalled(now, waits, !owes_body);
    const std::uint64_t refusals = count_route_refusals();
    const bool route_has_refused = std::exchange(route_refusals_, refusals) != refusals;

    if (const auto turn = waits ? contended_turn_length_() : std::nullopt;
        turn && (is_stalled || time_waited_ >= *turn))
      return end_request(
          {.code = api::Code::timeout,
           .detail = "the request body is too slow, and other requests are waiting for the key",
           .remedy = "Send the body faster, without long pauses."});
    const bool is_stream =
        forwarding_.is_stream() || (request_.metadata.is_long_poll && forwarding_.has_response());
    if (is_stream && forwarding_.at_app() && !is_uploading && !app_slot_.has_slot()) {
      if (!is_unread) app_slot_.count_as_read();
      if (is_unread && !app_slot_.count_as_unread() && (is_stalled || app_is_blocked(now)))
        return end_request(stall_error("other slow clients are also keeping the app waiting"));
    }
    if (is_stalled) {
      if (app_slot_.is_slot_wanted(before))
        return end_request(stall_error("other requests are waiting for the app (app.max_concurrency)"));
      if (route_has_refused && admission_.route_is_full())
        return end_request(stall_error("its route has reached its concurrency limit"));
      if (admission_.holds_last_long_lived_slot())
        return end_request(stall_error(admission_.long_lived_limit_reason()));
    }
    if (!waits && is_stream && !holds_limit_during_response()) return timer_.after(limits::stall_time);
    timer_.after(is_stalled && app_slot_.has_slot() ? limits::slot_check_pause : limits::upload_check_pause);
  }

  // Records the client's progress, and returns whether it has stalled. For a relayed response, the entry
  // member measures the reader's pace and opens the flow control window by one byte per limits::stall_bytes
  // read, so here a single byte counts as progress.
  [[nodiscard]] bool has_stalled(Instant now, bool waits, bool only_reads) {
    if (!waits) {
      transferred_bytes_.reset();
      return false;
    }
    auto bytes = static_cast<std::int64_t>(exchange_.request_body().received());
    if (forwarding_.has_response())
      bytes += exchange_.downstream().reply_progress(static_cast<std::int64_t>(exchange_.reply_bytes()));
    const bool is_relayed = only_reads && request_.from_member;
    const std::int64_t step = is_relayed ? 1 : limits::stall_bytes;
    if (!transferred_bytes_ || bytes < *transferred_bytes_ || bytes >= *transferred_bytes_ + step) {
      if (only_reads && transferred_bytes_ && bytes > *transferred_bytes_) forwarding_.client_read(now);
      transferred_bytes_ = bytes;
      last_progress_at_ = now;
      if (only_reads) exchange_.attempt().client_reads();
    }
    return now - last_progress_at_ >= limits::stall_time + (is_relayed ? 2 : 0) * limits::upload_check_pause;
  }

  // Whether the app has had requests for a while without responding to any of them or to a health check. A
  // slow but steady reader ties up a thread in some apps and costs nothing in others, and this is the only
  // way to tell which.
  [[nodiscard]] bool app_is_blocked(Instant now) {
    const api::View& view = *context_.view;
    const auto& health = view.app_settings.health;
    const bool check_needs_thread = !health.path.empty() || health.check == config::AppCheck::response;
    auto progress = context_.app_queue->progress();
    if (progress && check_needs_thread) *progress += view.app.answers;
    if (std::exchange(app_progress_, progress) != progress || !progress) {
      health_check_asked_at_.reset();
    } else if (!health_check_asked_at_) {
      health_check_asked_at_ = now;
      context_.control->check_app();
    }
    return (health_check_asked_at_ && now - *health_check_asked_at_ >= limits::stream_grace) ||
           view.app.state != api::AppState::up;
  }

  // Whether the request body is waiting only for the client, and not because of backpressure.
  [[nodiscard]] bool awaits_body() const {
    const bool takes_body = forwarding_.is<forward::AwaitingBody>() ||
                            forwarding_.is<forward::Attempting>() || forwarding_.is<forward::Replying>();
    return takes_body && !forwarding_.awaits_continue() && exchange_.body_room() > 0 &&
           exchange_.attempt().body_backlog() == 0;
  }

  // Whether the request keeps its key's turn, or counts towards its route's limit, until the response ends.
  [[nodiscard]] bool holds_limit_during_response() const {
    return has_route_limit() || request_.metadata.turn == routes::TurnMode::body;
  }

  [[nodiscard]] bool has_route_limit() const {
    return request_.route != nullptr && request_.route->rule.concurrency;
  }

  // Returns how many requests all workers have refused because of a route's limit; 0 if this route has none.
  [[nodiscard]] std::uint64_t count_route_refusals() const {
    std::uint64_t sum = 0;
    if (has_route_limit())
      for (const auto& worker : context_.all_metrics.workers) sum += worker->full_route.value();
    return sum;
  }

  [[nodiscard]] static api::Problem stall_error(const std::string& why) {
    return {.code = api::Code::bad_request,
            .detail = "the request body has stalled, and " + why,
            .status = 408,
            .remedy = "Send the body faster, without long pauses."};
  }

  // Ends the request as if its client had disconnected, so a running turn lasts until the app has noticed.
  void end_request(api::Problem problem) {
    problem.has_reached_app = exchange_.attempt().sent();
    if (problem.has_reached_app)
      problem.remedy =
          "Send the body faster. The app may have acted on part of it, so only retry if it is safe to run "
          "the request twice.";
    exchange_.fail_client(std::move(problem));
  }

  AdmissionStage& admission_;
  AppSlotStage& app_slot_;
  ContendedTurnLength contended_turn_length_;
  net::Timer timer_;
  Instant checked_at_{};
  Instant last_progress_at_{};  // when the client last made enough progress, or the wait began
  std::optional<std::int64_t>
      transferred_bytes_;             // bytes in both directions at last_progress_at_; nullopt: not waiting
  Duration time_waited_{};            // total time spent waiting for the client
  std::uint64_t route_refusals_ = 0;  // count_route_refusals() at checked_at_
  std::optional<std::uint64_t> app_progress_;     // the app's progress counter at the last check
  std::optional<Instant> health_check_asked_at_;  // when we asked for a health check; reset by any response
  bool is_slow_upload_ = false;                   // the request counts as long-lived because of its body
};

}  // namespace ringside::worker

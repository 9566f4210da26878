// The two stages that protect this node's app. AppStage makes a request wait while the app restarts. AppSlotStage,
// the last of all, makes it wait for one of the app's slots.
#pragma once

#include "daemon/key_service/key_service.hpp"
#include "daemon/worker/exchange/http_exchange.hpp"
#include "daemon/worker/exchange/restart_queue.hpp"
#include "daemon/worker/stages/timing.hpp"
#include "daemon/worker/upstream/app_queue.hpp"

namespace ringside::worker {

// Whether the action takes the request away from this node's app, so that turn and slot must be released.
[[nodiscard]] inline bool leaves_app(const forward::Action& action) {
  return std::holds_alternative<forward::SendToPeer>(action) ||
         std::holds_alternative<forward::Wait>(action) || std::holds_alternative<forward::AwaitApp>(action);
}

// The maximum number of bytes that the request holds in memory while it waits.
[[nodiscard]] inline std::size_t bytes_held_by(HttpExchange& exchange) {
  const http::RequestHead& head = exchange.request().http();
  std::size_t bytes = head.target.size() + exchange.request_body().bytes(head.framing);
  for (const auto& field : head.fields) bytes += field.name.size() + field.value.size();
  return bytes;
}

class AppStage final : public Stage, AppWaiter {
 public:
  using Stage::Stage;

  Next on_app() override {
    const api::View& view = *context_.view;
    if (view.app_settings.address.empty())
      return answer({api::Code::app_down, "this node has no app (app.address is not set)"});
    if (view.app_settings.protocol == config::AppProtocol::tchannel)
      return answer(
          {api::Code::app_protocol, "the app of " + view.name + " is called over TChannel (app.protocol)"});
    if (!context_.restart_queue->must_wait(*this)) return Next::go;
    exchange_.note_failure("the app restarts");
    return act(forwarding_.app_restarts(exchange_.facts()));
  }

  Next on_unreachable(const std::string&, bool nobody_listens) override {
    const bool busy = context_.view->app.state == api::AppState::up && !nobody_listens;
    const bool may_wait =
        exchange_.request_body().replayable() && context_.restart_queue->may_wait(*this, nobody_listens);
    return act(forwarding_.app_unreachable(exchange_.facts(), busy, may_wait));
  }

  Next on_action(const forward::Action& action) override {
    if (const auto* end = std::get_if<forward::GiveUp>(&action); end != nullptr && is_apps_timeout(end->why))
      context_.metrics.app_timeouts.add();
    if (!std::holds_alternative<forward::AwaitApp>(action)) {
      if (leaves_app(action)) on_end();
      return Next::go;
    }
    assert(!exchange_.attempt().active());
    if (context_.restart_queue->enter(*this, bytes_held_by(exchange_))) return Next::go;
    return answer({api::Code::overloaded,
                   "too many requests wait for the app of " + context_.view->name + ", which restarts"});
  }

  Next on_response(Response&) override {
    on_end();
    return Next::go;
  }

  void on_end() override { context_.restart_queue->leave(*this); }

 private:
  // Whether the failure counts in the metric app_timeouts. It does not count if the caller's timeout was
  // shorter than forward.timeout or the upload was incomplete, because the app may not be at fault.
  [[nodiscard]] bool is_apps_timeout(forward::Failure why) const {
    return why == forward::Failure::no_answer && forwarding_.routing().local() && exchange_.body_finished() &&
           (!request_.is_limited() || request_.metadata.timeout >= context_.config.forward.timeout);
  }

  void app_is_back() override { act(forwarding_.app_is_back(Clock::now())); }

  void app_is_gone() override {
    const api::View& view = *context_.view;
    const std::string why = "the app at " + view.app_settings.address + " is down: " + view.app.reason;
    if (view.app.required) return reroute(why);
    answer({api::Code::app_down, why});
  }

  void on_ring_change() override {
    if (!forwarding_.routing().is_ours(exchange_.facts().cluster)) reroute("the key has moved on");
  }

  void reroute(std::string_view why) {
    exchange_.note_failure(why);
    on_end();
    act(forwarding_.key_moved(exchange_.facts()));
  }
};

class AppSlotStage final : public Stage, AppQueue::Request {
 public:
  AppSlotStage(HttpExchange& exchange, TimingStage& timing)
      : Stage(exchange),
        timing_(timing),
        retry_(context_.timers, [this] { retry_upload(); }),
        grace_(context_.timers, [this] { release(); }) {}

  void release() {
    retry_.cancel();
    grace_.cancel();
    context_.app_queue->leave(*this);
  }
  void leave_key() { context_.app_queue->leave_key(*this); }
  using AppQueue::Request::has_slot;
  [[nodiscard]] bool is_wanted(Instant since) const { return context_.app_queue->is_wanted(*this, since); }

  // An unread response blocks a thread of the app as a stalled upload does. Returns false if their share is full.
  [[nodiscard]] bool count_as_unread() { return context_.app_queue->enter_upload(*this); }
  void count_as_read() { context_.app_queue->leave_upload(*this); }

  // Any client can ask for an event stream, so only a route's long polls need no slot.
  Next on_app() override {
    if (request_.metadata.held && !request_.is_event_stream() && exchange_.body_finished()) return Next::go;
    if (!may_ask()) {
      retry_.after(limits::slot_check_pause);
      return wait();
    }
    const auto& config = context_.config;
    // The turn queue limits a key's requests, except calls from the app, which may run in their caller's turn.
    const bool has_queued =
        request_.has_key() && context_.key_service->gives_turns() && request_.metadata.callers.empty();
    const auto hash = request_.key.empty() || has_queued || request_.metadata.held
                          ? std::nullopt
                          : std::optional(forwarding_.routing().key_hash());
    switch (context_.app_queue->enter(*this, hash)) {
      case AppQueue::Entry::go: return Next::go;
      case AppQueue::Entry::wait: return wait();
      case AppQueue::Entry::key_full:
        exchange_.limit_reached(api::Code::key_queue_full, context_.metrics.full_key,
                                std::to_string(config.forward.queue_per_key) +
                                    " requests for the key are in flight (forward.queue_per_key)");
        break;
      case AppQueue::Entry::queue_full:
        exchange_.limit_reached(api::Code::overloaded, context_.metrics.full_queue,
                                std::to_string(config.app.queue) + " requests wait for the app (app.queue)");
        break;
    }
    return Next::stop;
  }

  void on_send(UpstreamHead&) override {
    if (exchange_.body_finished()) begin_grace();
  }

  Next on_body_end() override {
    context_.app_queue->leave_upload(*this);
    if (retry_.pending()) retry_.after({});
    begin_grace();
    return Next::go;
  }

  // A retry that needs the key's turn releases its slot, because the request that has the turn may need it.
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
    leave_key();
    if (outlives_client_) {
      exchange_.finish();
      return Next::stop;
    }
    if (response.head.status == 101 || (request_.metadata.held && has_events(response.head))) release();
    return Next::go;
  }

  // A client that sets a short timeout leaves in another way.
  Next on_timeout(const forward::Facts& facts) override {
    if (!exchange_.has_client() || !request_.is_limited() || !is_at_work() ||
        facts.now < forwarding_.deadline() ||
        exchange_.started() + context_.config.forward.timeout <= facts.now + limits::wait_margin)
      return Next::go;
    exchange_.fail_client(forward::Failure::no_answer);
    return Next::stop;
  }

  // A thread goes on with its request, so the slot stays taken. An app that watches for the end of its input stops.
  void on_client_left(std::optional<Instant>& until) override {
    if (until || !is_at_work() || !exchange_.attempt().break_off_body()) return;
    leave_key();
    outlives_client_ = true;
    until = Clock::now() +
            (request_.metadata.held ? Millis(limits::stream_grace) : context_.config.forward.timeout);
  }

  void on_half_close() override { leave_key(); }
  void on_end() override {
    release();
    outlives_client_ = false;
  }

 private:
  void on_slot() override { act(forwarding_.slot_free(exchange_.facts())); }

  [[nodiscard]] static bool has_events(const http::ResponseHead& head) {
    return http::find(head.fields, http::Name::content_type).value_or("").starts_with("text/event-stream");
  }

  // Some servers send the head of an event stream only with its first event.
  void begin_grace() {
    if (request_.metadata.held && has_slot()) grace_.after(limits::stream_grace);
  }

  // Whether the app has the request in a slot, and has not begun to answer.
  [[nodiscard]] bool is_at_work() {
    return has_slot() && forwarding_.is<forward::Attempting>() && exchange_.attempt().active() &&
           exchange_.attempt().sent();
  }

  // Whether the request may ask for a slot. This node's own requests have their body in memory.
  [[nodiscard]] bool may_ask() {
    return exchange_.body_finished() || request_.is_own() || context_.app_queue->enter_upload(*this);
  }

  Next wait() {
    forwarding_.slots_taken(Clock::now() + context_.config.forward.queue_wait);
    exchange_.set_timer();
    timing_.enter(obs::Step::queue);
    return Next::stop;
  }

  // An upload polls for its place in the share. In the queue it would block the requests behind it.
  void retry_upload() {
    if (!may_ask()) return retry_.after(limits::slot_check_pause);
    forward::Action next = forwarding_.slot_free(exchange_.facts());
    if (auto* proceed = std::get_if<forward::Proceed>(&next)) proceed->from = forward::Proceed::From::limits;
    act(next);
  }

  TimingStage& timing_;
  net::Timer retry_;              // pending while the request is an upload beyond the share of uploads
  net::Timer grace_;              // pending while a request for an event stream has a slot and no response
  bool outlives_client_ = false;  // only to keep its slot; nobody needs the response
};

}  // namespace ringside::worker

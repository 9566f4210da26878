// Times the steps of a request (obs::Step), for the list of slow keys, the metrics, Server-Timing and the
// request's trace. Stages that make a request wait call enter(), and the other steps are inferred from this
// stage's hooks.
//
// Every request passes through this stage, so it reads the clock only when the time is actually needed.
//
// The step `turn` is the wait for a key's turn (the exclusive right to handle a request for the key).
//
// A stage is request middleware.
#pragma once

#include "daemon/worker/exchange/http_exchange.hpp"
#include "daemon/worker/exchange/load.hpp"

namespace ringside::worker {

class TimingStage final : public Stage, TimedRequest {
 public:
  // Is told when each step begins, and supplies the request's trace span.
  class Observer {
   public:
    virtual void on_step(obs::Step, Instant begins) = 0;
    [[nodiscard]] virtual std::string_view span() const = 0;

   protected:
    ~Observer() = default;
  };

  explicit TimingStage(HttpExchange& exchange) : Stage(exchange), TimedRequest(exchange) {}

  using TimedRequest::is_key_erased;

  void observe(Observer& observer) { observer_ = &observer; }  // until the end of this request
  // The request's span at this node, as a traceparent value; empty if there is none.
  [[nodiscard]] std::string_view span() const {
    return observer_ != nullptr ? observer_->span() : std::string_view();
  }

  // How long the request has waited for its turn and for the app to become available.
  [[nodiscard]] Duration time_waited(Instant now) const {
    const bool waits = step == obs::Step::turn || step == obs::Step::queue;
    return spent.turn + spent.queue + (waits ? now - since : Duration());
  }

  // Ends the current step and begins the next.
  void enter(obs::Step next) {
    const bool needs_time = observer_ != nullptr || is_measured(step) || is_measured(next);
    enter(next, needs_time ? Clock::now() : since);
  }

  // Called before the request is sent to this node's app.
  Next on_app() override {
    if (is_linked() || request_.metadata.is_state_call || request_.for_other_app) return Next::go;
    context_.load->at_app.push_back(*this);
    awaits_counting = !request_.waits_for_events(context_);
    return Next::go;
  }

  // Called with the headers that are about to be sent to this node's app. Avoids reading the clock if the
  // request has not waited, because it is then sent within microseconds of its start.
  void on_send(UpstreamHead&) override {
    enter(obs::Step::app,
          step == obs::Step::routing && observer_ == nullptr ? exchange_.started() : Clock::now());
  }

  // Called before a routing decision is carried out.
  Next on_action(const forward::Action& action) override {
    if (std::holds_alternative<forward::SendToPeer>(action)) leave_app(obs::Step::forward);
    if (std::holds_alternative<forward::Wait>(action)) await_owner();
    if (std::holds_alternative<forward::AwaitApp>(action)) enter(obs::Step::queue);
    return Next::go;
  }

  // With `turn: body`, the turn lasts until the response ends, so the request is not counted until then.
  Next on_response(Response& response) override {
    enter(obs::Step::response);
    if (awaits_counting && request_.metadata.turn != routes::TurnMode::body) add_to_statistics();
    if (context_.config.observability.server_timing)
      response.head.fields.push_back({"Server-Timing", response.values.emplace_front(server_timing())});
    return Next::go;
  }

  // Called when the request has ended.
  void on_end() override {
    observer_ = nullptr;
    enter(obs::Step::routing);
    if (awaits_counting) add_to_statistics();
    unlink();
    spent = {};
    is_key_erased = false;
  }

 private:
  void enter(obs::Step next, Instant now) {
    if (is_measured(step)) spent.of(step) += now - since;
    if (step == obs::Step::turn) context_.metrics.turn_waiting.add(-1);
    if (next == obs::Step::turn) context_.metrics.turn_waiting.add(1);
    step = next;
    since = now;
    if (observer_ != nullptr) observer_->on_step(next, now);
  }

  // Waiting for a former owner to report which keys it still uses counts as waiting for the key's turn, just
  // like waiting for its release.
  void await_owner() {
    if (!forwarding_.routing().awaits_handover()) return leave_app(obs::Step::owner);
    static_cast<void>(on_app());
    enter(obs::Step::turn);
  }

  // Enters the step, and removes the request from the statistics of this node's app.
  void leave_app(obs::Step next) {
    enter(next);
    awaits_counting = false;
    unlink();
  }

  // Skips requests that were rejected at once, because a flood of them would make a slow key look fast.
  void add_to_statistics() {
    awaits_counting = false;
    const obs::KeyTimes times = spent.times();
    if (times.longest == Duration::zero()) return;
    if (spent.turn > Duration::zero()) context_.metrics.turn_wait_seconds.observe(spent.turn);
    if (spent.app > Duration::zero()) context_.metrics.app_seconds.observe(spent.app);
    context_.load->slow_keys.count(key(), key_hash(), times, since);
  }

  // Builds the W3C Server-Timing value. The serving member reports its steps, and every member reports its
  // total time.
  [[nodiscard]] std::string server_timing() const {
    const auto metric = [](const std::string& name, Duration time) {
      const auto took = std::chrono::duration_cast<std::chrono::microseconds>(time).count();
      return name + ";dur=" + std::to_string(took / 1000) + "." +
             std::to_string(1000 + took % 1000).substr(1);
    };
    std::string text;
    for (const auto& [name, time] : {std::pair("turn", spent.turn),
                                     {"queue", spent.queue},
                                     {"app", spent.app},
                                     {"commit", spent.commit}})
      if (time > Duration::zero()) text += metric(name, time) + ", ";
    return text + metric("ringside;desc=\"" + context_.view->name + "\"", Clock::now() - exchange_.started());
  }

  Observer* observer_ = nullptr;
};

}  // namespace ringside::worker

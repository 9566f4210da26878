// Draining and leaving. Executes the steps that the Drain state machine returns (drain.hpp).
//
// A turn is the period in which a request has access to its key, normally exclusive. Saying goodbye tells the
// other members that this one no longer serves anything.
#include <algorithm>

#include "daemon/api/api.hpp"
#include "daemon/control/control_plane.hpp"
#include "daemon/key_service/key_service.hpp"
#include "daemon/obs/log.hpp"
#include "proto/http/origin.hpp"

namespace ringside::control {
namespace {

using obs::Level;

constexpr auto drain_poll_interval = std::chrono::milliseconds(50);

api::Response refuse_drain(std::string why) {
  return api::render({.code = api::Code::conflict, .detail = std::move(why)});
}

}  // namespace

api::Response ControlPlane::start_drain(std::optional<Millis> timeout) {
  if (drain.leaving()) return refuse_drain("this node is leaving; it will exit once it has drained");
  const Millis limit = timeout.value_or(config.drain.timeout);
  obs::log(Level::info, drain.active() ? "drain_goes_on" : "draining", {{"timeout_ms", limit.count()}});
  drain.start(now(), limit);
  advance_drain();
  return drain_progress();
}

api::Response ControlPlane::cancel_drain() {
  if (drain.leaving()) return refuse_drain("this node is leaving, and that cannot be cancelled");
  if (!drain.active()) return refuse_drain("this node is not draining");
  obs::log(Level::info, "drain_cancelled", {});
  drain.cancel();
  drain_timer_.cancel();
  drain_notice.reset();
  metrics.draining.set(0);
  step(&swim::Node::rejoin);
  publish();
  return api::no_content();
}

api::Response ControlPlane::leave(std::optional<Millis> timeout) {
  leave(timeout.value_or(config.drain.timeout));
  return drain_progress();
}

api::Response ControlPlane::drain_progress() {
  publish();
  return api::drain_answer({*view, all_metrics, now().wall}, 202);
}

void ControlPlane::leave(Millis timeout) {
  if (drain.leaving()) return;
  obs::log(Level::info, "leaving", {{"timeout_ms", timeout.count()}});
  drain.leave(now(), timeout, evicts_at_once());
  publish_soon();
  advance_drain();
}

// New owners don't wait for a faulty member to release its keys. So if keys have turns, this member evicts
// itself only at the end of the drain, instead of saying goodbye.
bool ControlPlane::evicts_at_once() const {
  return config.drain.status == config::GoodbyeStatus::faulty && !has_turns(config);
}

void ControlPlane::leave_ring() {
  if (drain.leaving() && evicts_at_once())
    step(&swim::Node::evict_self, command_id([this](const swim::Done&) { evicted = true; }));
  else
    step(&swim::Node::leave);
  publish_soon();
}

// Tells the app which keys it is about to lose. This node keeps the keys until the app responds or times out.
// A node that has not joined skips the notice: it has served no keys, so waiting would only delay the drain.
void ControlPlane::notify_app_of_drain() {
  app_ready = !view->has_joined || app->app().state != api::AppState::up ||
              app->settings().protocol != config::AppProtocol::http1;
  if (app_ready) return;
  workers_.gather_served_keys(unless_stopped([this](const std::vector<std::string>& keys, bool complete) {
    if (drain.view().state == api::DrainState::preparing) send_drain_notice(keys, complete);
  }));
}

void ControlPlane::send_drain_notice(const std::vector<std::string>& keys, bool complete) {
  const Millis limit = config.drain.app_timeout;
  const std::string body = api::drain_notice(*view, keys, complete, now().wall + limit);
  const std::string& origin = app->settings().origin;
  const std::string fields =
      internal_header_lines(origin) + (app_token ? "Ringside-App-Token: " + *app_token + "\r\n" : "");
  drain_notice.emplace(
      io, timers,
      OneShotRequest::Question{
          .at = app->addresses(),
          .bytes = http_post(http::Origin(origin).authority, config.drain.app_path, fields, body),
          .read = http_answer(),
          .connect_timeout = app->settings().connect_timeout,
          .timeout = limit},
      [this, count = keys.size()](OneShotRequest::Answer answer) {
        const bool good = answer.status >= 200 && answer.status < 300;
        std::string outcome = answer.status == 0 ? answer.error : std::to_string(answer.status);
        if (const auto hint = http::internal_request_hint(answer.status); !hint.empty())
          outcome.append("; ").append(hint);
        obs::log(good ? Level::info : Level::warn, good ? "app_prepared" : "app_not_prepared",
                 {{"path", config.drain.app_path},
                  {"keys", std::uint64_t{count}},
                  {"answer", outcome},
                  {"meaning", "its keys now move to other members"}});
        app_ready = true;
        advance_drain();
      });
}

// Collects Drain's inputs. The leave counts as announced once gossip has spread it, or if this node is alone.
Drain::Inputs ControlPlane::drain_inputs() const {
  Drain::Inputs inputs;
  inputs.app_ready = app_ready;
  const bool alone = !view || std::ranges::none_of(view->members, [](const auto& member) {
    return !member.self && reachable(member.status);
  });
  const bool spread = node->status() == ringpop::Status::faulty ? evicted : node->pending_changes() == 0;
  inputs.announced = alone || spread;
  for (const auto& worker : all_metrics.workers) {
    inputs.at_app += worker->app_open.value();
    // A handler may use the API until its response ends, so those requests count as turns. Tunnels don't,
    // because departing closes them.
    const std::int64_t tunnels = std::min(worker->app_streams.value(), worker->upgrades_open.value());
    if (has_turns(config)) inputs.turns += worker->app_open.value() - tunnels;
  }
  inputs.sessions = all_metrics.sessions_and_keys(Clock::now());
  inputs.has_keys_to_release = handover_driver_.has_keys_to_release();
  inputs.app_ended = app->app().state != api::AppState::up;
  inputs.last = !view || view->ring->servers().empty();
  inputs.goodbye_said = goodbye_said;
  inputs.workers_empty = workers_empty;
  inputs.features_delay_exit = workers_.features_delay_exit();
  return inputs;
}

void ControlPlane::advance_drain() {
  metrics.draining.set(1);
  for (;;) {
    const auto step = drain.poll(Clock::now(), drain_inputs());
    if (step == Drain::Step::none) break;
    run_drain_step(step);
    if (*stopped_) return;
  }
  if (drain.view().state != api::DrainState::drained || drain.leaving())
    drain_timer_.after(drain_poll_interval);
}

void ControlPlane::run_drain_step(Drain::Step step) {
  const auto cut = [this](bool all) {
    using Gauges = obs::WorkerMetrics;
    const Drain::Inputs inputs = drain_inputs();
    std::int64_t open = inputs.at_app + inputs.sessions;
    for (const auto gauge :
         {&Gauges::in_flight, &Gauges::streams, &Gauges::owner_waiting, &Gauges::calls_in_flight})
      open += all_metrics.sum(gauge);
    if (open > 0)  // an idle member also gets here after SIGQUIT
      obs::log(Level::warn, "drain_timed_out",
               {{"requests", inputs.at_app},
                {"sessions", inputs.sessions},
                {"meaning", "the requests still in flight are aborted"},
                {"remedy", "raise drain.timeout if requests take longer"}});
    workers_.cut(all);
  };
  const bool evicts_last = config.drain.status == config::GoodbyeStatus::faulty && !evicts_at_once();
  switch (step) {
    case Drain::Step::none: return;
    case Drain::Step::tell_app: return notify_app_of_drain();
    case Drain::Step::announce: return leave_ring();
    case Drain::Step::show:
      if (drain.view().state == api::DrainState::drained)
        obs::log(Level::info, "drained", {{"took_ms", (now().wall - drain.view().since).count()}});
      return publish_soon();
    case Drain::Step::cut_at_app:
      publish();  // workers need the new view before cut(), or they would send the app new requests
      return cut(false);
    case Drain::Step::cut_all: return cut(true);
    case Drain::Step::say_goodbye:
      publish_soon();
      return this->step(evicts_last ? &swim::Node::evict_self : &swim::Node::say_goodbye,
                        command_id([this](const swim::Done&) {
                          goodbye_said = true;
                          drain_timer_.after(Duration{});
                        }));
    case Drain::Step::depart:
      publish_soon();
      return workers_.depart(unless_stopped([this] {
        workers_empty = true;
        advance_drain();
      }));
    case Drain::Step::exit: return stop_and_exit("");
  }
}

}  // namespace ringside::control

// Draining and leaving: executes the steps that Drain returns, until there is none (drain.hpp).
#include <algorithm>
#include <utility>

#include "daemon/api/api.hpp"
#include "daemon/control/control_plane_state.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::control {
namespace {

using obs::Level;

constexpr auto drain_check = std::chrono::milliseconds(50);

api::Response refuse_drain(std::string why) {
  return api::render({.code = api::Code::conflict, .detail = std::move(why)});
}

}  // namespace

api::Response ControlPlane::State::start_drain(std::optional<Millis> timeout) {
  if (drain.leaving()) return refuse_drain("this node is leaving; it ends when it is drained");
  const Millis limit = timeout.value_or(config.drain.timeout);
  obs::log(Level::info, drain.active() ? "drain_goes_on" : "draining", {{"timeout_ms", limit.count()}});
  drain.start(now(), limit);
  look_after_drain();
  return drain_progress();
}

api::Response ControlPlane::State::cancel_drain() {
  if (drain.leaving()) return refuse_drain("this node is leaving, and that cannot be called off");
  if (!drain.active()) return refuse_drain("this node is not being drained");
  obs::log(Level::info, "drain_cancelled", {});
  drain.cancel();
  drain_timer.cancel();
  notice.reset();
  metrics.draining.set(0);
  step([](swim::Node& core, Now time, swim::Outbox& out) { core.rejoin(time, out); });
  publish();
  return api::no_content();
}

api::Response ControlPlane::State::leave(std::optional<Millis> timeout) {
  begin_leave(timeout.value_or(config.drain.timeout));
  return drain_progress();
}

api::Response ControlPlane::State::drain_progress() {
  publish();
  return api::drain_answer({*view, all_metrics, now().wall}, 202);
}

void ControlPlane::State::begin_leave(Millis timeout) {
  if (drain.leaving()) return;
  obs::log(Level::info, "leaving", {{"timeout_ms", timeout.count()}});
  drain.leave(now(), timeout, config.drain.status == config::GoodbyeStatus::faulty);
  publish_soon();
  look_after_drain();
}

void ControlPlane::State::leave_ring() {
  const bool says_faulty = drain.leaving() && config.drain.status == config::GoodbyeStatus::faulty;
  step([this, says_faulty](swim::Node& core, Now time, swim::Outbox& out) {
    if (says_faulty)
      core.evict_self(time, ticket([this](const swim::Done&) { evicted = true; }), out);
    else
      core.leave(time, out);
  });
  publish_soon();
}

// Tells the app which keys it will lose while it still owns them. The keys move after it responds.
void ControlPlane::State::tell_app() {
  if (app->app().state != api::AppState::up || app->settings().protocol != config::AppProtocol::http1) {
    app_ready = true;
    return;
  }
  app_ready = false;
  workers.gather_served_keys(
      [self = shared_from_this()](const std::vector<std::string>& keys, bool complete) {
        if (!self->stopped && self->drain.view().state == api::DrainState::preparing)
          self->send_notice(keys, complete);
      });
}

void ControlPlane::State::send_notice(const std::vector<std::string>& keys, bool complete) {
  const Millis limit = config.drain.app_timeout;
  const std::string body = api::drain_notice(*view, keys, complete, now().wall + limit);
  const std::string head = "POST " + config.drain.app_path +
                           " HTTP/1.1\r\nHost: " + app->settings().health.host +
                           "\r\nUser-Agent: ringside/" RINGSIDE_VERSION
                           "\r\nContent-Type: application/json\r\nConnection: close\r\nContent-Length: " +
                           std::to_string(body.size()) + "\r\n" +
                           (app_token ? "Ringside-App-Token: " + *app_token + "\r\n" : "") + "\r\n";
  notice = std::make_unique<AskOnce>(
      io, timers,
      AskOnce::Question{.at = app->addresses(),
                        .bytes = head + body,
                        .read = http_answer(),
                        .connect_timeout = app->settings().connect_timeout,
                        .timeout = limit},
      [this, count = keys.size()](AskOnce::Answer answer) {
        const bool good = answer.status >= 200 && answer.status < 300;
        obs::log(good ? Level::info : Level::warn, good ? "app_prepared" : "app_not_prepared",
                 {{"path", config.drain.app_path},
                  {"keys", std::uint64_t{count}},
                  {"answer", answer.status == 0 ? answer.error : std::to_string(answer.status)},
                  {"meaning", "its keys go to other members now"}});
        app_ready = true;
        look_after_drain();
      });
}

// The other members are informed once gossip has no pending changes, or if there are no other members.
Drain::Seen ControlPlane::State::drain_seen() const {
  Drain::Seen seen;
  seen.app_ready = app_ready;
  const bool alone =
      !view || std::none_of(view->members.begin(), view->members.end(),
                            [](const auto& member) { return !member.self && reachable(member.status); });
  const bool spread = node->status() == ringpop::Status::faulty ? evicted : node->pending_changes() == 0;
  seen.told = alone || spread;
  for (const auto& worker : all_metrics.workers) seen.at_app += worker->app_open.value();
  if (!config.state.store.empty())
    for (const auto& worker : all_metrics.workers)
      seen.turns += worker->app_open.value() - worker->app_streams.value();
  seen.sessions = all_metrics.sessions.count(Clock::now());
  seen.app_ended = app->app().state != api::AppState::up;
  seen.last = !view || view->ring->servers().empty();
  seen.workers_empty = workers_empty;
  return seen;
}

void ControlPlane::State::look_after_drain() {
  metrics.draining.set(1);
  for (;;) {
    const auto step = drain.look(Clock::now(), drain_seen());
    if (step == Drain::Step::none) break;
    take(step);
    if (stopped) return;
  }
  if (drain.view().state == api::DrainState::drained) return;
  drain_timer.expires_after(drain_check);
  drain_timer.async_wait([self = shared_from_this()](boost::system::error_code aborted) {
    if (!aborted && !self->stopped && self->drain.active()) self->look_after_drain();
  });
}

void ControlPlane::State::take(Drain::Step step) {
  const auto cut = [this](bool all) {
    obs::log(Level::warn, "drain_timed_out",
             {{"requests", drain_seen().at_app},
              {"sessions", drain_seen().sessions},
              {"meaning", "what is still under way is cut"},
              {"remedy", "raise drain.timeout if requests take longer"}});
    workers.cut(all);
  };
  switch (step) {
    case Drain::Step::none: return;
    case Drain::Step::tell_app: return tell_app();
    case Drain::Step::announce: return leave_ring();
    case Drain::Step::show:
      if (drain.view().state == api::DrainState::drained)
        obs::log(Level::info, "drained", {{"took_ms", (now().wall - drain.view().since).count()}});
      return publish_soon();
    case Drain::Step::cut_at_app:
      publish();  // first, so that no new request follows the aborted ones
      return cut(false);
    case Drain::Step::cut_all: return cut(true);
    case Drain::Step::depart:
      publish_soon();
      return workers.depart([self = shared_from_this()] {
        self->workers_empty = true;
        if (!self->stopped) self->look_after_drain();
      });
    case Drain::Step::exit: return end("");
  }
}

}  // namespace ringside::control

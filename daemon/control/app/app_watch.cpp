// See app_watch.hpp.
#include "daemon/control/app/app_watch.hpp"

#include <chrono>
#include <fstream>
#include <utility>

#include "daemon/base/hex.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/net/local_server.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/ring/hash.hpp"

namespace ringside::control {
namespace {

using api::AppState;
using obs::Level;

Address address_of(const config::AppSettings& settings) {
  auto parsed = parse_address(settings.address);
  return parsed ? *parsed : Address{};  // empty without an app; otherwise validated on input
}

}  // namespace

AppWatch::AppWatch(boost::asio::io_context& io, config::AppSettings settings, obs::Metrics& metrics,
                   std::function<void()> changed)
    : io_(io),
      settings_(std::move(settings)),
      metrics_(metrics),
      changed_(std::move(changed)),
      timers_(io),
      timer_(timers_, [this] { go_on(); }),
      host_(io, timers_, [this] { changed_(); }),
      health_(settings_, net::now()) {
  host_.follow(address_of(settings_));
}

void AppWatch::start() {
  go_on();
}

// Cancels the probe of the previous app, because its result is stale.
void AppWatch::move(config::AppSettings settings) {
  settings_ = std::move(settings);
  host_.follow(address_of(settings_));
  probe_.reset();
  told_.clear();
  const AppState before = app().state;
  health_.move(settings_, net::now());
  note(before);
  go_on();
}

void AppWatch::refused() {
  health_.on_refused(net::now());
  go_on();
}

void AppWatch::go_on() {
  const AppState before = app().state;
  if (health_.on_time(net::now(), signs())) note(before);
  if (const auto look = health_.take_probe(net::now(), signs())) probe(*look);
  const auto counted = std::exchange(counted_, health_.tally());
  metrics_.control.app_probes_passed.add(counted_.passed - counted.passed);
  metrics_.control.app_probes_failed.add(counted_.failed - counted.failed);
  const Instant next = health_.next_deadline();
  if (next == never)
    timer_.cancel();
  else
    timer_.at(next);
}

AppSigns AppWatch::signs() const {
  AppSigns all;
  for (const auto& worker : metrics_.workers) {
    all.heard += worker->app_reads.value();
    all.timeouts += worker->app_timeouts.value();
    all.open += worker->app_open.value();
  }
  const auto& at = host_.addresses();
  if (probe_ && all.open > 0 && !at.empty() && !at.front().is_unix())
    all.untaken = net::all_untaken(at.front().port);
  return all;
}

// The app's state in memory ends with the process that listens. After a pause shorter than app.grace the app
// counts as the same one.
std::string AppWatch::find_life() const {
  const auto& at = host_.addresses();
  if (at.empty() || at.front().is_unix() || !at.front().is_loopback()) return {};
  const std::uint64_t listener = net::oldest_listener(at.front().port);
  if (listener == 0) return {};
  std::string boot;
  std::ifstream("/proc/sys/kernel/random/boot_id") >> boot;
  return hex(ring::fingerprint32(boot + std::to_string(listener)), 8);
}

// Cancels a probe that is still in flight.
void AppWatch::probe(Look look) {
  probe_ = std::make_unique<AppProbe>(io_, timers_, host_.addresses(), settings_, look, token_,
                                      [this](Probed probed) { on_probe(std::move(probed)); });
}

void AppWatch::on_probe(Probed probed) {
  spent_ = std::move(probe_);
  if (host_.addresses().empty()) probed.why = host_.trouble();
  bool moved = false;
  if (probed.result == Probed::Result::passed) {
    moved = host_.put_first(probed.at);
  } else {
    host_.put_last(probed.at);
    host_.doubt();
  }
  const AppState before = app().state;
  if (health_.on_probe(net::now(), signs(), std::move(probed)))
    note(before);
  else if (moved)
    changed_();
  go_on();
}

void AppWatch::note(AppState before) {
  const AppState state = app().state;
  metrics_.control.app_up.set(state == AppState::up ? 1 : 0);
  if (state == AppState::up && before != AppState::up) {
    process_ = find_life();
    if (before != AppState::restarting) life_ = process_;
  }
  // A draining member does not gossip that its app is down. Its sessions must end before the next app is up.
  if (state == AppState::down && !has_place()) life_.clear();
  if (state != before) {
    metrics_.control.app_changes.add();
    switch (state) {
      case AppState::up:
        told_.clear();
        obs::log(Level::info, "app_up", {{"app", settings_.address}});
        break;
      case AppState::restarting:
        obs::log(Level::warn, "app_restarting",
                 {{"app", settings_.address},
                  {"cause", app().reason},
                  {"grace_ms", std::int64_t{settings_.grace.count()}},
                  {"meaning", "requests for its keys wait for it"}});
        break;
      case AppState::down:
        obs::log(Level::warn, "app_down",
                 {{"app", settings_.address},
                  {"cause", app().reason},
                  {"meaning", has_place() ? "its keys stay here all the same (app.health.required: false)"
                                          : "its keys go to other members until it is back"}});
        break;
      case AppState::none:
      case AppState::starting: break;
    }
  } else if (state != AppState::up && told_.size() < limits::app_causes_told &&
             told_.insert(app().reason).second) {
    obs::log(Level::warn, "app_not_up_yet",
             {{"app", settings_.address},
              {"cause", app().reason},
              {"remedy", "start the app at app.address; this member owns keys from then on"}});
  }
  changed_();
}

}  // namespace ringside::control

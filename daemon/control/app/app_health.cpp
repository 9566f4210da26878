// See app_health.hpp.
#include "daemon/control/app/app_health.hpp"

#include <algorithm>
#include <cassert>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"

namespace ringside::control {

using api::AppState;

AppHealth::AppHealth(const config::AppSettings& settings, Now now) {
  take(settings, now);
  app_.state = settings.address.empty() ? AppState::none : AppState::starting;
  app_.since = now.wall;
}

void AppHealth::take(const config::AppSettings& settings, Now now) {
  interval_ = settings.health.interval;
  timeout_ = settings.health.timeout;
  grace_ = settings.grace;
  fail_ = settings.health.fail;
  pass_ = settings.health.pass;
  has_page_ = !settings.health.path.empty();
  must_answer_ = has_page_ || settings.health.check == config::AppCheck::answer;
  app_.required = settings.health.required;
  next_probe_ = settings.address.empty() ? never : now.steady;
}

void AppHealth::move(const config::AppSettings& settings, Now now) {
  take(settings, now);
  probe_ = {};
  again_ = serves_several_ = false;
  looks_beside_ = 0;
  if (settings.address.empty()) return enter(AppState::none, now, "");
  switch (app_.state) {
    case AppState::none:
    case AppState::down: return enter(AppState::starting, now, "");
    case AppState::up:
      grace_ends_ = now.steady + grace_;
      return enter(AppState::restarting, now, "registered anew");
    case AppState::starting:
    case AppState::restarting: return;
  }
}

bool AppHealth::on_probe(Now now, const AppSigns& signs, Probed probed) {
  assert(probe_.under_way);
  notice(now, signs);
  const bool well_though_late = is_well_though_late();
  const auto probe = std::exchange(probe_, {});
  const bool asked = asked_ && !again_;
  const bool up = app_.state == AppState::up;
  const bool passed = probed.result == Probed::Result::passed;
  next_probe_ = now.steady + (up && passed ? interval_ : std::min<Millis>(interval_, limits::app_probe_fast));
  if (std::exchange(again_, false)) next_probe_ = now.steady;

  if (!passed) {
    const bool refused = probed.result == Probed::Result::refused;
    if (refused) {  // the next listener may be another process
      serves_several_ = false;
      looks_beside_ = 0;
    } else if (up && !asked_) {
      next_probe_ = now.steady + interval_;
    }
    const bool not_reached = probed.at == Address{};
    if (!refused && not_reached && well_though_late) return false;  // its queue is full
    return on_failure(now, std::move(probed.why));
  }

  if (probe.look != Look::connection) {
    heard_at_ = now.steady;
    timeouts_by_then_ = signs.timeouts;
    serves_several_ = serves_several_ || probed.serves_several;
    if (probe.look == Look::answer_beside) ++looks_beside_;
  }
  if (probe.late && has_page_) return false;  // it has been counted as a failure
  ++tally_.passed;
  failed_ = 0;
  if (asked) asked_ = false;
  if (up) {
    if (asked) ++app_.answers;
    return asked;
  }
  if (++passed_ < pass_) return false;
  enter(AppState::up, now, "");
  next_probe_ = now.steady + interval_;
  return true;
}

bool AppHealth::on_failure(Now now, std::string why) {
  ++tally_.failed;
  passed_ = 0;
  if (app_.state == AppState::up) {
    if (++failed_ == 1) first_failure_ = now.steady;
    if (failed_ < fail_) return false;
    enter(AppState::restarting, now, std::move(why));
    grace_ends_ = first_failure_ + grace_;
    (void)end_grace(now);
    return true;
  }
  const bool news = app_.reason != why;
  app_.reason = std::move(why);
  return news;
}

bool AppHealth::on_time(Now now, const AppSigns& signs) {
  notice(now, signs);
  const bool ended = end_grace(now);
  const bool late = probe_.under_way && now.steady >= probe_.late_at && on_late(now);
  return ended || late;
}

bool AppHealth::end_grace(Now now) {
  if (app_.state != AppState::restarting || now.steady < grace_ends_) return false;
  enter(AppState::down, now, app_.reason);
  return true;
}

// An app that is up may be busy with a slow request, so the probe keeps waiting in its queue. An app that is
// not up may have vanished together with the connection, so it is probed again.
bool AppHealth::on_late(Now now) {
  probe_.late = true;
  probe_.late_at = now.steady + interval_;
  if (is_well_though_late()) return false;
  const bool news = on_failure(now, "no answer within " + print_duration(timeout_));
  if (app_.state != AppState::up && now.steady - probe_.began >= limits::app_ask_again_time) {
    probe_ = {};
    next_probe_ = now.steady;
  }
  return news;
}

bool AppHealth::is_well_though_late() const {
  if (app_.state != AppState::up) return false;
  if (!has_page_ && heard_at_ > probe_.began) return true;
  return !serves_several_ && signs_.open > 0 && !signs_.untaken && signs_.timeouts == timeouts_by_then_;
}

void AppHealth::notice(Now now, const AppSigns& signs) {
  if (signs.heard != signs_.heard) {
    heard_at_ = now.steady;
    timeouts_by_then_ = signs.timeouts;
  }
  signs_ = signs;
}

void AppHealth::on_refused(Now now) {
  if (app_.state == AppState::none) return;
  asked_ = true;
  if (probe_.under_way) again_ = true;
  next_probe_ = std::min(next_probe_, now.steady);
}

std::optional<Look> AppHealth::take_probe(Now now, const AppSigns& signs) {
  notice(now, signs);
  if (probe_.under_way || now.steady < next_probe_) return std::nullopt;
  const bool answers = app_.state == AppState::up && now.steady - heard_at_ < interval_;
  if (answers && !has_page_ && !asked_ && failed_ == 0) {
    next_probe_ = now.steady + interval_;
    return std::nullopt;
  }
  probe_ = {.under_way = true, .look = next_look(now), .began = now.steady, .late_at = now.steady + timeout_};
  return probe_.look;
}

Look AppHealth::next_look(Now now) const {
  if (!must_answer_) return Look::connection;
  const bool silent = signs_.open > 0 || now.steady - heard_at_ >= limits::app_quiet_time;
  if (app_.state == AppState::up && !asked_ && !has_page_ && !silent) return Look::connection;
  const bool unknown = !serves_several_ && looks_beside_ < limits::app_looks_beside;
  return unknown && signs_.open == 0 ? Look::answer_beside : Look::answer;
}

Instant AppHealth::next_deadline() const {
  return std::min(probe_.under_way ? probe_.late_at : next_probe_,
                  app_.state == AppState::restarting ? grace_ends_ : never);
}

bool AppHealth::has_place() const {
  return !app_.required || app_.state == AppState::up || app_.state == AppState::restarting;
}

void AppHealth::enter(AppState state, Now now, std::string why) {
  const bool was_down = app_.state == AppState::restarting && state == AppState::down;
  app_.state = state;
  if (!was_down) app_.since = now.wall;  // it is down since it was first found so
  app_.reason = std::move(why);
  ++app_.answers;
  failed_ = passed_ = 0;
  asked_ = false;
}

}  // namespace ringside::control

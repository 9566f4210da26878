// Counts and logs the results of attempts to deliver messages and alarms.
#pragma once

#include "daemon/messages/delivery_end.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/worker/exchange/context.hpp"

namespace ringside::messages {

class DeliveryLog {
 public:
  explicit DeliveryLog(worker::Context& context) : context_(context) {}

  void record_success(const Message& message) const {
    (message.is_alarm() ? context_.metrics.alarms_sent : context_.metrics.messages_delivered).add();
  }

  // `before` and `after` are the message before and after the attempt. Log lines about app crashes are never
  // throttled, because they may be the last lines that this process writes.
  void record_failure(std::string_view key, const Message& before, const Message& after,
                      const OwnResult& result) {
    if (result.outcome == OwnResult::Outcome::busy) return;
    const bool has_app_ended = result.outcome == OwnResult::Outcome::app_ended;
    if (has_app_ended && after.attempts.crashes == before.attempts.crashes)
      return log(obs::Level::info, "message_isolated", key, after, result);
    auto& metrics = context_.metrics;
    (after.is_alarm()  ? metrics.alarms_failed
     : after.is_dead() ? metrics.messages_dead
                       : metrics.messages_failed)
        .add();
    if (has_app_ended) log(obs::Level::error, "message_crashed", key, after, result);
    if (after.is_dead() && (has_app_ended || dead_letter_throttle_.due(Clock::now())))
      log(obs::Level::warn, "message_dead", key, after, result);
    if (!after.is_dead() && !has_app_ended && failure_throttle_.due(Clock::now()))
      log(obs::Level::warn, after.is_alarm() ? "alarm_failed" : "message_failed", key, after, result);
  }

  // For an attempt that drop_or_move() has dealt with. A missing handler isn't logged again, because the
  // schedule's dead letter has already reported it.
  void record_drop(std::string_view key, const Message& message, const OwnResult& result) {
    if (result.outcome == OwnResult::Outcome::no_handler) context_.metrics.messages_skipped.add();
    if (result.outcome != OwnResult::Outcome::expired) return;
    context_.metrics.messages_expired.add();
    if (expiry_throttle_.due(Clock::now())) log(obs::Level::warn, "message_expired", key, message, result);
  }

  void record_excess_dead_letter(std::string_view key, const Message& message, OwnResult result) {
    context_.metrics.messages_in_excess.add();
    result.remedy = "fix or cancel the schedule, and then cancel or retry the key's dead letters";
    if (excess_throttle_.due(Clock::now())) log(obs::Level::warn, "message_discarded", key, message, result);
  }

 private:
  void log(obs::Level level, std::string_view event, std::string_view key, const Message& message,
           const OwnResult& result) const {
    const std::string_view remedy = result.remedy.empty() ? "see the app's log" : result.remedy;
    if (message.is_alarm())
      return obs::log(level, event,
                      {{"key", key},
                       {"path", context_.view->app_settings.alarm_path},
                       {"cause", result.cause},
                       {"remedy", remedy}});
    obs::log(level, event,
             {{"key", key},
              {"receiver", message.receiver},
              {"path", message.path()},
              {"cause", result.cause},
              {"remedy", remedy},
              {"id", to_string(message.handle())}});
  }

  worker::Context& context_;
  obs::LogThrottle failure_throttle_, dead_letter_throttle_, expiry_throttle_, excess_throttle_;
};

}  // namespace ringside::messages

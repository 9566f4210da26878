// Sends this node's own requests to actors: due reminders and timers (PUT), and deactivations of idle or
// moved actors (DELETE). Each request waits for the actor's turn. One worker serves the whole node.
#pragma once

#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "daemon/net/timers.hpp"
#include "daemon/obs/log_pace.hpp"
#include "daemon/state/alarms.hpp"
#include "daemon/worker/context.hpp"
#include "daemon/worker/dapr/actor_service.hpp"
#include "daemon/worker/dapr/app_history.hpp"

namespace ringside::worker {

class ActorCallbacks {
 public:
  ActorCallbacks(Context&, ActorService&);
  ~ActorCallbacks();

  // Schedules the alarm if this node hosts the actor, and drops it otherwise.
  void remind(const state::Alarm&);
  [[nodiscard]] std::size_t reminders_known() const { return reminders_.size(); }
  void go_on();
  void cut(Cut);
  // Begins no further request. `on_idle` is called when the last one has ended.
  void drain(std::function<void()> on_idle) { on_idle_ = std::move(on_idle); }
  [[nodiscard]] bool idle() const { return idle_.size() == calls_.size(); }
  void on_view() { history_.on_view(); }

 private:
  class Call;

  [[nodiscard]] Call& free_call();
  void end_calls();

  Context& context_;
  ActorService& service_;
  AppHistory history_;
  state::Alarms reminders_;
  std::vector<std::unique_ptr<Call>> calls_;  // grows to the peak number in flight
  std::vector<Call*> idle_, ended_;
  std::function<void()> on_idle_;  // null: not draining
  obs::LogPace failures_;
  net::Timer timer_;
};

}  // namespace ringside::worker

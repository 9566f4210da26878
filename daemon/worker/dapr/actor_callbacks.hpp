// What this node asks its app for by itself: reminders and timers that are due (PUT), and the end of actors that have been idle
// or live elsewhere (DELETE). Each request waits for the actor's turn. One worker does it for the whole node.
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

  // Alarms of actors that this node hosts. Others are dropped.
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
  std::vector<std::unique_ptr<Call>> calls_;  // as many as were ever under way
  std::vector<Call*> idle_, ended_;
  std::function<void()> on_idle_;  // null: it does not drain
  obs::LogPace failures_;
  net::Timer timer_;
};

}  // namespace ringside::worker

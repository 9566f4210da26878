// Sends the alarms of this node's keys (state/alarms.hpp) to its app, each as a POST to app.alarm_path. An
// alarm waits for its turn and changes the state like any other request. One worker serves the whole node.
//
// The alarm of a held key is sent by its holder (held_keys.hpp). The ring owner is not notified when a stay
// ends. It therefore asks the holder when the alarm is due, and sends the alarm itself if the holder refuses.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "daemon/net/timers.hpp"
#include "daemon/obs/log_pace.hpp"
#include "daemon/state/alarms.hpp"
#include "daemon/store/store.hpp"
#include "daemon/worker/context.hpp"
#include "daemon/worker/state/state_service.hpp"

namespace ringside::worker {

class ActorCallbacks;

class AlarmCalls {
 public:
  // `actors` receives the alarms of actors, which are reminders. Null: there are no actors.
  AlarmCalls(Context&, StateService&, ActorCallbacks* actors);
  ~AlarmCalls();

  void start() { look(); }
  void cut(Cut);

 private:
  class Call;

  void look();
  void ask(state::Alarm after, WallTime until);
  void ask_for_more();
  void take(const std::vector<state::Alarm>&);
  [[nodiscard]] bool is_ours(std::string_view key) const;
  [[nodiscard]] bool is_elsewhere(std::string_view key) const;
  void send();
  void report_slow();
  void end_calls();

  Context& context_;
  StateService& service_;
  ActorCallbacks* actors_;
  state::Alarms alarms_;
  std::vector<std::unique_ptr<Call>> calls_;  // grows to the peak number in flight
  std::vector<Call*> idle_, ended_;
  std::optional<std::pair<state::Alarm, WallTime>> more_;  // arguments of ask() for the next page
  int queries_ = 0;                                        // in flight
  obs::LogPace failures_, slow_;
  net::Timer next_look_, next_alarm_;
};

}  // namespace ringside::worker

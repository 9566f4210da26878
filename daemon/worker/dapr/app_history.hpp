// Finds out whether an earlier run of this member has served the same process of the app, which may then have instances of
// actors (decisions/0082). A row of the store, dapr//MEMBER, names the process that was served last. One worker does it for
// the whole node.
#pragma once

#include <optional>
#include <string>

#include "daemon/dapr/actors.hpp"
#include "daemon/net/timers.hpp"
#include "daemon/worker/context.hpp"
#include "daemon/worker/dapr/actor_document.hpp"

namespace ringside::worker {

class AppHistory {
 public:
  explicit AppHistory(Context& context)
      : context_(context), row_(context), again_(context.timers, [this] { write(); }) {}

  void on_view();

 private:
  void write();
  void written(ActorDocument::End);

  Context& context_;
  std::optional<std::string> process_;  // dapr::AppConfig::process; none: the app has not been up yet
  dapr::Actors::History history_ = dapr::Actors::History::unknown;  // by the first read of the row
  ActorDocument row_;
  net::Timer again_;
};

}  // namespace ringside::worker

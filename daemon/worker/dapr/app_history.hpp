// Detects whether an earlier run of this member has served the same app process, which may then still have
// actor instances (decisions/0082). The store's row dapr//MEMBER names the process that was served last. One
// worker serves the whole node.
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
  std::optional<std::string> process_;  // dapr::AppConfig::process; nullopt: the app has not been up yet
  dapr::Actors::History history_ = dapr::Actors::History::unknown;  // set by the first read of the row
  ActorDocument row_;
  net::Timer again_;
};

}  // namespace ringside::worker

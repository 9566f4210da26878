// Detects whether ringside has restarted while its app kept running. Such an app may still have old
// actor instances (decisions/0082). The store's row dapr//MEMBER names the process that was served last. One
// worker runs this check for the whole node.
#pragma once

#include <optional>
#include <string>

#include "daemon/dapr/service/service.hpp"

namespace ringside::dapr {

class AppHistory {
 public:
  AppHistory(Service& service, Context& context)
      : service_(service), context_(context), row_(context), again_(context.timers, [this] { write(); }) {}

  void on_view();

 private:
  void write();
  void written(const RowEdit::End&);

  Service& service_;
  Context& context_;
  std::optional<std::string> process_;  // AppConfig::process; nullopt: the app has not been up yet
  Actors::History history_ = Actors::History::unknown;  // determined by the first read of the history row
  RowEdit row_;
  net::Timer again_;
};

}  // namespace ringside::dapr

// Detects whether ringside has restarted while its app kept running, in which case the app may still have old
// actor instances (decisions/0082). For this, the row dapr//MEMBER in the store records which app process
// this member last served. One worker runs the check for the whole node.
#pragma once

#include <optional>
#include <string>

#include "daemon/dapr/service/service.hpp"

namespace ringside::dapr {

class AppHistory {
 public:
  AppHistory(Service& service, Context& context)
      : service_(service),
        context_(context),
        row_edit_(context),
        write_timer_(context.timers, [this] { write_history_row(); }) {}

  // Called with each new view (a snapshot of the cluster and the app). Rewrites the row if the process has
  // changed.
  void on_view();

 private:
  void write_history_row();
  void on_write_done(const RowEdit::End&);

  Service& service_;
  Context& context_;
  std::optional<std::string> process_;  // identifies the app's process; nullopt: the app has not been up yet
  Actors::History history_ = Actors::History::unknown;  // determined by the first read of the history row
  RowEdit row_edit_;
  net::Timer write_timer_;
};

}  // namespace ringside::dapr

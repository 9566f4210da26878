// Records in the store which app process this member serves, to detect that ringside has restarted while the
// app kept running with its old actor instances. A view is a snapshot of the cluster and the app.
#include "daemon/dapr/service/app_history.hpp"

#include <memory>

#include "daemon/base/limits.hpp"
#include "daemon/dapr/actor_name.hpp"

namespace ringside::dapr {
namespace {

// The store's row dapr//MEMBER expires unless refreshed, so members renamed by a rollout leave no row behind.
constexpr Millis lifetime = std::chrono::days(30), refresh_interval = std::chrono::days(1);
constexpr Millis refused_write_pause = std::chrono::seconds(10);

using History = Actors::History;

}  // namespace

void AppHistory::on_view() {
  const AppConfig* const app = app_of(*context_.view);
  if (app == nullptr || app->process == process_) return;
  process_ = app->process;
  write_history_row();
}

void AppHistory::write_history_row() {
  write_timer_.cancel();
  row_edit_.cancel();
  row_edit_.start(
      std::string(key_prefix) + "/" + context_.view->name, RowEdit::Kind::change,
      [this](const keys::StateSnapshot& snapshot) {
        // An unknown (empty) process counts as the same process, because it may still have actor instances.
        const bool is_same =
            snapshot.value != nullptr &&
            (snapshot.value->bytes() == *process_ || snapshot.value->bytes().empty() || process_->empty());
        if (history_ == History::unknown) history_ = is_same ? History::inherited : History::fresh;
        return keys::Change{.value = keys::Value::make(*process_, keys::own_type), .lifetime = lifetime};
      },
      [this](const RowEdit::End& end) { on_write_done(end); });
}

// Actor calls are held back until set_history() is called, so it is called even if the store refused the
// write because the row is locked or invalid.
void AppHistory::on_write_done(const RowEdit::End& end) {
  if (!end && end.error().code != api::Code::state_not_stored) return write_timer_.after(limits::store_pause);
  service_.use_all([this](Actors& actors) { actors.set_history(history_); });
  write_timer_.after(end ? refresh_interval : refused_write_pause);
}

}  // namespace ringside::dapr

#include "daemon/worker/dapr/app_history.hpp"

#include <memory>

#include "daemon/base/limits.hpp"
#include "daemon/dapr/actor_name.hpp"
#include "daemon/worker/dapr/actor_service.hpp"

namespace ringside::worker {
namespace {

// Members may have new names with each rollout, so the row expires unless it is written again.
constexpr Millis lifetime = std::chrono::days(30), refresh_time = std::chrono::days(1);
constexpr Millis dropped_pause = std::chrono::seconds(10);

using History = dapr::Actors::History;

}  // namespace

void AppHistory::on_view() {
  const auto& app = context_.view->actors;
  if (!app || app->process == process_) return;
  process_ = app->process;
  write();
}

void AppHistory::write() {
  again_.cancel();
  row_.cancel();
  row_.change(
      std::string(dapr::key_prefix) + "/" + context_.view->name,
      [this](const state::Seen& seen) {
        // An unknown process is assumed to be the same one.
        const bool is_same = seen.value != nullptr && (seen.value->bytes == *process_ ||
                                                       seen.value->bytes.empty() || process_->empty());
        if (history_ == History::unknown) history_ = is_same ? History::inherited : History::fresh;
        return state::Change{.value = std::make_shared<const state::Value>(
                                 state::Value{*process_, std::string(state::own_type)}),
                             .lifetime = lifetime};
      },
      [this](ActorDocument::End end) { written(end); });
}

// Calls wait until the row is stored for the next run. A locked or rejected row must not block all actors.
void AppHistory::written(ActorDocument::End end) {
  using End = ActorDocument::End;
  if (end != End::done && end != End::dropped) return again_.after(limits::store_pause);
  context_.actors->use([this](dapr::Actors& actors) { actors.set_history(history_); });
  again_.after(end == End::done ? refresh_time : dropped_pause);
}

}  // namespace ringside::worker

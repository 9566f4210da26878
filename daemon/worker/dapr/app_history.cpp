#include "daemon/worker/dapr/app_history.hpp"

#include <memory>

#include "daemon/base/limits.hpp"
#include "daemon/dapr/actor_name.hpp"
#include "daemon/worker/dapr/actor_service.hpp"

namespace ringside::worker {
namespace {

// Members may have new names with each rollout, so the row expires unless it is written again.
constexpr Millis lifetime = std::chrono::days(30), refresh_time = std::chrono::days(1);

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
        // A process that is not known may be any.
        const bool is_same = seen.value != nullptr && (seen.value->bytes == *process_ ||
                                                       seen.value->bytes.empty() || process_->empty());
        context_.actors->use([is_same](dapr::Actors& actors) {
          actors.set_history(is_same ? dapr::Actors::History::inherited : dapr::Actors::History::fresh);
        });
        return state::Change{.value = std::make_shared<const state::Value>(
                                 state::Value{*process_, std::string(state::own_type)}),
                             .lifetime = lifetime};
      },
      [this](ActorDocument::End end) {
        const bool failed = end != ActorDocument::End::done;
        again_.after(!failed                              ? refresh_time
                     : end == ActorDocument::End::dropped ? Millis(std::chrono::minutes(1))
                                                          : Millis(limits::store_pause));
      });
}

}  // namespace ringside::worker

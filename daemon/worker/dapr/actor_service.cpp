#include "daemon/worker/dapr/actor_service.hpp"

#include "daemon/net/clock.hpp"
#include "daemon/worker/dapr/hosts.hpp"

namespace ringside::worker {

Instant ActorService::wake_at() {
  const std::lock_guard lock(mutex_);
  return armed_ = actors_.wake_at();
}

void ActorService::on_view(const api::View& view) {
  if (view.actors && view.actors->process != process_) {
    process_ = view.actors->process;
    use([](dapr::Actors& actors) { actors.forget_all(); });
  }
  if (view.ring == ring_) return;
  ring_ = view.ring;
  if (ring_->servers().empty()) return;
  use([&view](dapr::Actors& actors) {
    actors.release([&view](std::string_view key) { return hosts_actor(view, key); }, Clock::now());
  });
}

}  // namespace ringside::worker

#include "daemon/worker/dapr/actor_service.hpp"

#include "daemon/net/clock.hpp"
#include "daemon/worker/dapr/hosts.hpp"

namespace ringside::worker {

void ActorService::on_sooner(std::function<void()> sooner) {
  const std::lock_guard lock(mutex_);
  sooner_ = std::move(sooner);
}

Instant ActorService::wake_at() {
  const std::lock_guard lock(mutex_);
  return armed_ = actors_.wake_at();
}

void ActorService::on_view(const api::View& view) {
  // An app that was only unhealthy keeps its instances. Only a process known to be new clears them.
  if (view.actors && !view.actors->process.empty()) {
    const std::string former = std::exchange(process_, view.actors->process);
    if (!former.empty() && former != process_) use([](dapr::Actors& actors) { actors.forget_all(); });
  }
  std::string types;
  for (const api::MemberView& member : view.members) types.append(member.actor_types).append(",");
  if (view.ring == ring_ && types == types_) return;
  types_ = std::move(types);
  ring_ = view.ring;
  if (ring_->servers().empty()) return;
  use([&view](dapr::Actors& actors) {
    actors.release([&view](std::string_view key) { return hosts_actor(view, key); }, Clock::now());
  });
}

}  // namespace ringside::worker

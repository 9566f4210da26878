// The member that hosts an actor: the owner of its key, or if the owner's app does not have this type, the next member in the
// ring whose app has it. Members tell each other by a label which types their apps have. Pure.
#pragma once

#include <optional>
#include <string_view>

#include "daemon/api/view.hpp"

namespace ringside::worker {

struct ActorHost {
  const api::MemberView* member = nullptr;  // of the view; null: this node does not know the members yet
  bool owns_key = true;
};
// `key`: an actor's. nullopt: no member in the ring has actors of its type.
[[nodiscard]] std::optional<ActorHost> host_of_actor(const api::View&, std::string_view key);

[[nodiscard]] bool hosts_actor(const api::View&, std::string_view key);  // this node does

}  // namespace ringside::worker

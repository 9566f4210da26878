// Finds the member that hosts an actor: the key's owner, or, if its app lacks the actor's type, the next
// member in the ring whose app has it. Members announce their apps' types in a label. Pure functions.
#pragma once

#include <optional>
#include <string_view>

#include "daemon/api/view.hpp"

namespace ringside::worker {

struct ActorHost {
  const api::MemberView* member = nullptr;  // points into the view; null: the members are not known yet
  bool owns_key = true;
};
// `key` must be an actor's key. nullopt: no member in the ring has actors of its type.
[[nodiscard]] std::optional<ActorHost> host_of_actor(const api::View&, std::string_view key);

[[nodiscard]] bool hosts_actor(const api::View&, std::string_view key);  // true if this node is the host

}  // namespace ringside::worker

// A Dapr actor has the key dapr/TYPE/ID. Only TYPE is percent-encoded, so the first slash after it starts ID.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace ringside::dapr {

inline constexpr std::string_view key_prefix = "dapr/";

struct ActorName {
  std::string type, id;  // not percent-encoded, and never empty
  friend bool operator==(const ActorName&, const ActorName&) = default;
};

[[nodiscard]] std::string key_of(const ActorName&);
// The path of an actor at its app: /actors/TYPE/ID.
[[nodiscard]] std::string path_of(const ActorName&);

[[nodiscard]] inline bool is_actor(std::string_view key) noexcept {
  return key.starts_with(key_prefix);
}
// Returns the type and id that a key encodes; nullopt: the key is not an actor's key.
[[nodiscard]] std::optional<ActorName> actor_of(std::string_view key);
// Returns the prefix "dapr/TYPE/" of an actor's key, or the whole key if it has no id.
[[nodiscard]] std::string_view type_part(std::string_view key) noexcept;

}  // namespace ringside::dapr

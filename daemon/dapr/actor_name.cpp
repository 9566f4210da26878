#include "daemon/dapr/actor_name.hpp"

#include "proto/http/message.hpp"

namespace ringside::dapr {

std::string key_of(const ActorName& actor) {
  return std::string(key_prefix) + http::percent_encode(actor.type) + "/" + actor.id;
}

std::string path_of(const ActorName& actor) {
  return "/actors/" + http::percent_encode(actor.type) + "/" + http::percent_encode(actor.id);
}

std::optional<ActorName> actor_of(std::string_view key) {
  if (!is_actor(key)) return std::nullopt;
  key.remove_prefix(key_prefix.size());
  const auto slash = key.find('/');
  if (slash == key.npos || slash == 0 || slash + 1 == key.size()) return std::nullopt;
  auto type = http::percent_decode(key.substr(0, slash));
  if (!type) return std::nullopt;
  return ActorName{std::move(*type), std::string(key.substr(slash + 1))};
}

std::string_view type_part(std::string_view key) noexcept {
  const auto slash = key.find('/', key_prefix.size());
  return slash == key.npos ? key : key.substr(0, slash + 1);
}

}  // namespace ringside::dapr

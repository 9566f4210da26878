// What an app says of its actors: the answer to GET /dapr/config.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/time.hpp"

namespace ringside::dapr {

struct ActorType {
  std::string name;
  std::string keys{};  // how the keys of its actors begin (actor_name.hpp)
  Millis idle_timeout = std::chrono::hours(1);
  bool reentrant = false;
  int stack_depth = 32;  // calls of one chain that are at an actor at the same time
  friend bool operator==(const ActorType&, const ActorType&) = default;
};

struct AppConfig {
  std::vector<ActorType> types;
  // Of the app: another text for each process that has listened. Empty: not known.
  std::string process{};

  // The type of an actor's key; null: the app has no such actors.
  [[nodiscard]] const ActorType* type_of(std::string_view key) const;
  friend bool operator==(const AppConfig&, const AppConfig&) = default;
};

struct ParsedConfig {
  AppConfig config;
  std::vector<std::string> ignored;  // one sentence for each setting that cannot be used; at most 20
};
// nullopt: it is no JSON object. A type with an entry of its own takes nothing from the top level. A setting that is null, ""
// or 0 has its default, because SDKs send these for settings that the user has not made.
[[nodiscard]] std::optional<ParsedConfig> parse_app_config(std::string_view json);

// The types in a label, for gossip: the hash of each in eight hex digits. Members ignore a member whose label has more than
// 256 bytes, so more than 32 types are "*" and a Bloom filter in hex digits. has_type() can then be true for another type: for
// one in 5,000 with 50 types, and for one in 130 with 100.
[[nodiscard]] std::string label_of(const AppConfig&);
[[nodiscard]] std::uint32_t hash_of_type(std::string_view key) noexcept;  // of an actor's key
[[nodiscard]] bool has_type(std::string_view label, std::uint32_t hash) noexcept;

}  // namespace ringside::dapr

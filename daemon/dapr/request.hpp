// Parses the target of a request to listen.dapr. The paths are those of Dapr's HTTP API, version 1.0.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "daemon/dapr/actor_name.hpp"

namespace ringside::dapr {

inline constexpr std::string_view actors_path = "/v1.0/actors/";

// The kind of Dapr API request.
enum class What : std::uint8_t {
  call,      // calls a method of an actor
  state,     // reads or changes an actor's state
  reminder,  // accesses an actor's reminder
  timer,     // sets or removes an actor's timer
  invoke,    // calls an app (service invocation)
  health,
  metadata,
  unsupported_api,  // a Dapr API that ringside does not implement
  unknown,
};

// What a request's path refers to.
struct Target {
  What what = What::unknown;
  ActorName actor{};
  // The state key, the name of the reminder or timer, or the app id. Empty for a state transaction.
  std::string name{};
  // With What::call or What::invoke: the path and query that the app receives.
  std::string rest{};
  std::string_view instead{};  // for What::unsupported_api: one sentence on what to use instead
  friend bool operator==(const Target&, const Target&) = default;
};

[[nodiscard]] Target read_target(std::string_view target);
// Returns /v1.0/actors/TYPE/ID/`part`/`name`, which ends in "state/KEY" or "reminders/NAME", for example.
[[nodiscard]] std::string target_of(const ActorName&, std::string_view part, std::string_view name = {});

// The error code that daprd reports when a request of this kind and HTTP method fails.
[[nodiscard]] std::string_view error_code(What, std::string_view method) noexcept;
// Returns one sentence on what to use instead of a gRPC method that ringside doesn't implement.
[[nodiscard]] std::string_view instead_of_rpc(std::string_view name) noexcept;

}  // namespace ringside::dapr

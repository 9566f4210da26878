// What a request to listen.dapr asks for, by its path. The paths are those of Dapr's HTTP API, version 1.0.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "daemon/dapr/actor_name.hpp"

namespace ringside::dapr {

inline constexpr std::string_view actors_path = "/v1.0/actors/";

enum class What : std::uint8_t {
  call,      // of a method of an actor
  state,     // of an actor
  reminder,  // likewise
  timer,     // likewise
  invoke,    // a request for an app
  health,
  metadata,
  elsewhere,  // a part of Dapr that ringside does not have
  unknown,
};

struct Target {
  What what = What::unknown;
  ActorName actor{};
  // The key of the state, the name of the reminder or timer, or the id of the app. Empty: a transaction of the state.
  std::string name{};
  // What the app gets to see of a call: path and query.
  std::string rest{};
  std::string_view instead{};  // with What::elsewhere: what ringside has for it; one sentence
  friend bool operator==(const Target&, const Target&) = default;
};

[[nodiscard]] Target read_target(std::string_view target);
// The path for a part of an actor: "state/KEY", "reminders/NAME".
[[nodiscard]] std::string target_of(const ActorName&, std::string_view part, std::string_view name = {});

// Of a call that failed for this: the code that daprd reports.
[[nodiscard]] std::string_view error_code(What, std::string_view method) noexcept;
// What ringside has instead of a gRPC method that it does not serve: one sentence.
[[nodiscard]] std::string_view instead_of_rpc(std::string_view name) noexcept;

}  // namespace ringside::dapr

// Renders the API's JSON as human-readable text. The functions are pure. They throw if the JSON lacks a
// required field, and cli::run reports that to the user.
#pragma once

#include <string>

#include "daemon/cli/extension.hpp"
#include "daemon/cli/output.hpp"

namespace ringside::cli {

// Renders the array `members` as a table. `wide` adds version, RTT, flaps, weight and incarnation.
[[nodiscard]] std::string render_members(const Json& members, bool wide = false);
// Shows `wanted` owners of a key. If `wanted` is 1, also shows the next owner, if the JSON has it.
[[nodiscard]] std::string render_lookup(const Json& lookup, std::size_t wanted);
[[nodiscard]] std::string render_past_owner(const Json&);  // GET /v1/lookup/{key}?at=
[[nodiscard]] std::string render_inspection(
    const Json&, std::span<const InspectedList> of_features);  // the JSON that `ringside inspect` collects
// Renders the value of one item of GET /v1/state?values=true, truncated if it is long.
[[nodiscard]] std::string render_value(const Json& item);
// These two render the array `messages` of GET /v1/messages as a table.
[[nodiscard]] std::string render_messages(const Json&);
[[nodiscard]] std::string render_schedules(const Json&);
[[nodiscard]] std::string render_failures(const Json&);             // GET /v1/failures
[[nodiscard]] std::string render_newest_failed_turns(const Json&);  // GET /v1/failed-turns
[[nodiscard]] std::string render_slow_keys(const Json& keys);       // `slow_keys` of GET /v1/cluster
// Renders a warning for each member in GET /v1/cluster where a request has waited at least limits::long_wait.
[[nodiscard]] std::string render_long_waits(const Json& cluster);
[[nodiscard]] std::string render_ring(const Json& ring);
[[nodiscard]] std::string render_partitions(const Json& partitions);
[[nodiscard]] std::string render_keyring(const Json& keyring);
[[nodiscard]] std::string render_self(const Json& self);
// The result of comparing the /v1/self responses of several nodes.
struct Agreement {
  bool agrees = true;
  std::string text;
};
[[nodiscard]] Agreement compare(const Json& selves);

}  // namespace ringside::cli

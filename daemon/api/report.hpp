// GET /v1/cluster: the members, each with its own report. The member that receives the request calls the
// others over the service `ringside` (proto/README.md). Pure.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "daemon/api/api.hpp"
#include "daemon/api/stats.hpp"

namespace ringside::api {

inline constexpr std::string_view report_endpoint = "/report";

// This member's own part, as JSON: GET /v1/self, the traffic since its start, and its hottest keys.
[[nodiscard]] std::string report(const Context&, const Stats&);

struct Reported {
  std::string address;
  std::optional<std::string> report{};  // nullopt: no response
};
// Lists all members of the view. `reports` covers those that were queried.
[[nodiscard]] Response cluster_answer(const View&, std::span<const Reported> reports);

}  // namespace ringside::api

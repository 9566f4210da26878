// Reads the table in which Dapr keeps state in PostgreSQL (its components state.postgresql, versions 1 and 2).
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "daemon/store/store.hpp"

namespace ringside::store {

struct DaprRow {
  std::string key;
  std::optional<std::string> value;  // nullopt: it is null, or marked as binary and no base64
  WallTime expires{};                // the epoch: never
};
// All rows whose keys begin with `prefix`. `url` as for PostgreSQL's own clients.
[[nodiscard]] Answer<void> read_dapr_rows(const std::string& url, const std::string& prefix,
                                          const std::function<void(DaprRow)>& take);

}  // namespace ringside::store

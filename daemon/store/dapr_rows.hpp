// Reads Dapr's state table in PostgreSQL (component state.postgresql, versions 1 and 2).
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "daemon/store/store.hpp"

namespace ringside::store {

struct DaprRow {
  std::string key;
  std::optional<std::string> value;  // nullopt: null, or marked as binary but not valid base64
  WallTime expires{};                // the epoch: never
};
// Calls `take` for each row whose key begins with `prefix`. `url` is a libpq connection URL.
[[nodiscard]] Answer<void> read_dapr_rows(const std::string& url, const std::string& prefix,
                                          const std::function<void(DaprRow)>& take);

}  // namespace ringside::store

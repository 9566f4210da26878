// Renders the paginated lists of GET /v1/state and /v1/alarms.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/store/store.hpp"

namespace ringside::api {

// Each function renders one page as JSON. The page links to the next one if store::Page::last is set or, for
// alarms, if it has `limit` items. `flags` holds extra parameters for that link, such as "&values=true".
[[nodiscard]] std::string state_keys(const store::Page<store::ListedKey>&, std::string_view prefix, int limit,
                                     std::string_view flags = {});
// Lists the keys that have responses stored for replay under an Idempotency-Key (?answered=true).
[[nodiscard]] std::string keys_with_stored_responses(const store::Page<std::string>&, std::string_view prefix,
                                                     int limit);
[[nodiscard]] std::string state_alarms(const std::vector<keys::Alarm>&, int limit);
// Parses the `after` parameter in the URL of the next page of alarms; nullopt: invalid.
[[nodiscard]] std::optional<keys::Alarm> parse_after(std::string_view);

}  // namespace ringside::api

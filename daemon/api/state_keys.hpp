// The pages GET /v1/state, /v1/alarms, /v1/messages and /v1/streams.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/store/store.hpp"

namespace ringside::api {

// These functions render one page as JSON. A full page, with `limit` items, links to the next page.
[[nodiscard]] std::string state_keys(const std::vector<store::Listed>&, std::string_view prefix, int limit);
// The page has only those of the keys that begin with `prefix`, so it may be empty and still have a next one.
[[nodiscard]] std::string answered_keys(const std::vector<std::string>&, std::string_view prefix, int limit);
[[nodiscard]] std::string state_alarms(const std::vector<keys::Alarm>&, int limit);
[[nodiscard]] std::string state_messages(const std::vector<store::KeyedMessage>&, bool only_failing,
                                         int limit);
[[nodiscard]] std::string state_streams(const std::vector<store::KeyedStream>&, int limit);
// Parses the `after` parameter in the URL of the next page of alarms; nullopt: invalid.
[[nodiscard]] std::optional<keys::Alarm> parse_after(std::string_view);

}  // namespace ringside::api

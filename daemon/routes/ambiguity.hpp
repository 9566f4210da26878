// Finds out whether the app might take a request for one of another route, or find another key in its path.
// The app checks permissions by its own reading, and gets the state and the streams of ringside's. Pure.
#pragma once

#include <string>

#include "daemon/routes/table.hpp"

namespace ringside::routes {

// Returns the reason to refuse the request in one sentence, or an empty string. `entry` and `values` are the
// result of Table::find(). A path that is_plain_path() needs no allocation.
[[nodiscard]] std::string ambiguity(const http::RequestHead&, const Table&, const Entry& entry,
                                    const Values& values);

}  // namespace ringside::routes

// Finds out whether the app might take a request for one of another route, or find another key in its path.
// The app checks permissions by its own reading, and gets the state and the streams of ringside's. Pure.
#pragma once

#include <string>

#include "daemon/routes/table.hpp"

namespace ringside::routes {

// Returns the reason to refuse the request in one sentence, or an empty string. `route` and `values` are the
// result of Table::find(). A path that is_plain_path() needs no allocation.
[[nodiscard]] std::string ambiguity(const http::RequestHead&, const Table&, const CompiledRule& route,
                                    const Values& values);

// Whether a trailer of this name could change the route or the key for a server that adds trailers to the
// headers. Such a trailer is dropped, which RFC 9110 6.5.1 allows.
[[nodiscard]] bool is_ambiguous_trailer(std::string_view name, const CompiledRule&);

}  // namespace ringside::routes

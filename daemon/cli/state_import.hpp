// state import: takes over the actors of an installation of Dapr.
#pragma once

#include <memory>
#include <span>
#include <string>

#include "daemon/cli/arguments.hpp"
#include "daemon/cli/output.hpp"
#include "daemon/store/store.hpp"

namespace ringside::cli {

// `where`: as state.store names it. Both throw Stop.
void check_store_name(const std::string& where);
[[nodiscard]] std::unique_ptr<store::Store> open_store(const std::string& where);
// Throws Stop with the cause unless every row is stored.
void write_all(store::Store& to, std::span<const state::Write>, WallTime now);

// `words`: `import`, sources, and the store that they are copied to. Throws Stop after it has listed all that it
// cannot take over, or that will not work afterwards.
int import_state(Terminal&, const Arguments&);

}  // namespace ringside::cli

// state import: takes over the actors of an installation of Dapr.
#pragma once

#include <memory>
#include <span>
#include <string>

#include "daemon/cli/arguments.hpp"
#include "daemon/cli/output.hpp"
#include "daemon/store/store.hpp"

namespace ringside::cli {

// As state.store names it.
[[nodiscard]] std::unique_ptr<store::Store> open_store(const std::string& where);
// Throws Stop with the cause unless every row is stored.
void write_all(store::Store& to, std::span<const state::Write>, WallTime now);

// `words`: `import`, sources, and the store that they are copied to.
int import_state(Terminal&, const Arguments&);

}  // namespace ringside::cli

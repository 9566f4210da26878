// state import: migrates the actors of a Dapr installation.
#pragma once

#include <memory>
#include <span>
#include <string>

#include "daemon/cli/output.hpp"
#include "daemon/store/store.hpp"

namespace ringside::cli {

// `where` has the syntax of state.store. Both functions throw Stop on error.
void check_store_name(const std::string& where);
[[nodiscard]] std::unique_ptr<store::Store> open_store(const std::string& where);
// Throws Stop with the cause unless every row is stored.
void write_all(store::Store& to, std::span<const state::Write>, WallTime now);

// Arguments::words holds `import`, the sources and the target store. Lists everything that cannot be imported
// or will not work afterwards, and then throws Stop if there was any such problem.
int import_state(Terminal&, const Arguments&);

}  // namespace ringside::cli

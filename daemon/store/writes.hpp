// Turns a batch of writes into the table rows to store, for both engines (decisions/0113). Private to store/.
#pragma once

#include "daemon/store/engines.hpp"

namespace ringside::store {

// Appends the write's row for ringside_state to `cells`, in the order of state_column. The cells point into the
// arguments.
void add_state_cells(const Schema&, const keys::Write&, std::string_view encoded_key, WallTime now,
                     std::vector<Parameter>& cells);
// Whether the write leaves the key's value as an earlier version stored it.
[[nodiscard]] bool keeps_value(const keys::Write&);
// Whether the write changes any table besides ringside_state.
[[nodiscard]] bool changes_other_tables(const keys::Write&);

}  // namespace ringside::store

// SQLite writes a whole row again when one column changes. So a file keeps a value that is longer than
// limits::large_value_bytes in ringside_values. A copy leaves it in its row, until the key's next write. Private to store/.
#pragma once

#include <string>

namespace ringside::store {

// The column `value` of ringside_state then has this text. Values are blobs, and no blob equals a text.
inline const std::string value_apart = "see ringside_values";

// Returns the SQL for an expression on the column `value` of ringside_state, wherever the value is.
inline std::string of_value_in_file(const std::string& expression) {
  return "iif(typeof(value) = 'text' AND value = '" + value_apart + "', (SELECT " + expression +
         " FROM ringside_values WHERE key = ringside_state.key), " + expression + ")";
}

// Further conditions may follow.
inline const std::string delete_unused_values =
    "DELETE FROM ringside_values WHERE NOT EXISTS (SELECT 1 FROM ringside_state WHERE key = "
    "ringside_values.key "
    "AND value = '" +
    value_apart + "')";

}  // namespace ringside::store

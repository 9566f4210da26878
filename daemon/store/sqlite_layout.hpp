// The two tables that only a file has (decisions/0113). Private to store/.
#pragma once

#include <string>

namespace ringside::store {

// --- ringside_values. SQLite writes a whole row again when one column changes. So this table has each value that is
// longer than limits::large_value_bytes. A copy leaves such a value in its row, until the key's next write.

// The column `value` of ringside_state then has this text. Values are blobs, and no blob equals a text.
inline const std::string value_apart = "see ringside_values";

// Returns the SQL for an expression on the column `value` of ringside_state, wherever the value is.
inline std::string of_value_in_file(const std::string& expression) {
  return "iif(typeof(value) = 'text' AND value = '" + value_apart + "', (SELECT " + expression +
         " FROM ringside_values WHERE key = ringside_state.key), " + expression + ")";
}

// Further conditions may follow.
inline const std::string delete_unused_values =
    "DELETE FROM ringside_values WHERE NOT EXISTS (SELECT 1 FROM ringside_state "
    "WHERE key = ringside_values.key AND value = '" +
    value_apart + "')";

// --- ringside_answer_keys finds the responses of a key. With an index in its place, a sweep would write a page for each
// response. Triggers add the entries. They outlast their responses, and are removed in their own order, many on a page.

// An entry has only the end of the id, so that many fit into a page.
inline const std::string is_of_entry =
    "response.expires = entry.expires AND substr(response.id, 30) = +entry.tag AND response.key = entry.key";
// After an ANALYZE of a nearly empty file, SQLite would read all responses for each entry.
inline const std::string response_by_time =
    "ringside_answers AS response INDEXED BY ringside_answers_expires";
// For a FROM clause. The columns of `response` are null if it was removed.
inline const std::string answers_by_key =
    "ringside_answer_keys AS entry LEFT JOIN " + response_by_time + " ON " + is_of_entry;
// Those of the key ?1 that were not removed. CROSS keeps the order of the two tables.
inline const std::string answers_of_key = "ringside_answer_keys AS entry CROSS JOIN " + response_by_time +
                                          " WHERE " + is_of_entry + " AND entry.key = ?1";

inline const std::string delete_unused_entries =
    "DELETE FROM ringside_answer_keys AS entry WHERE NOT EXISTS (SELECT 1 FROM " + response_by_time +
    " WHERE " + is_of_entry + ")";

}  // namespace ringside::store

// SQL for the two tables that exist only in an SQLite store (decisions/0113). Private to store/.
#pragma once

#include <string>

namespace ringside::store {

// --- ringside_values
//
// SQLite rewrites a whole row when any column changes, so values longer than limits::large_value_bytes are
// kept in this separate table. The exception is a copied store, where a large value stays in its row until
// the key's next write.

// The placeholder in ringside_state.value for a value that is in ringside_values. It can't be confused with a
// real value, because values are blobs and a blob never equals a text.
inline const std::string large_value_placeholder = "see ringside_values";

// Returns SQL that evaluates an expression on a key's `value`, in whichever of the two tables it is stored.
inline std::string value_sql_in_file(const std::string& expression) {
  return "iif(typeof(value) = 'text' AND value = '" + large_value_placeholder + "', (SELECT " + expression +
         " FROM ringside_values WHERE key = ringside_state.key), " + expression + ")";
}

// Deletes the large values that no row refers to. Callers may append further conditions.
inline const std::string delete_unused_values =
    "DELETE FROM ringside_values WHERE NOT EXISTS (SELECT 1 FROM ringside_state "
    "WHERE key = ringside_values.key AND value = '" +
    large_value_placeholder + "')";

// --- ringside_answer_keys
//
// This table is a hand-made index of the stored responses by key. With a real index, the background deletion
// of expired responses would write one page for each response that it deletes. Triggers add the entries. An
// entry outlives its response and is removed later in index order, so that each page write removes many
// entries.

// Matches an entry with its response. An entry stores only the last characters of the id (`tag`), so that
// many entries fit in a page.
inline const std::string response_matches_entry =
    "response.expires = entry.expires AND substr(response.id, 30) = +entry.tag AND response.key = entry.key";
// Forces the index. Otherwise, after an ANALYZE of a nearly empty file, SQLite would scan all responses for
// each entry.
inline const std::string response_by_time =
    "ringside_answers AS response INDEXED BY ringside_answers_expires";
// A FROM clause that joins each entry with its response. The columns of `response` are null if the response
// was deleted.
inline const std::string answers_by_key =
    "ringside_answer_keys AS entry LEFT JOIN " + response_by_time + " ON " + response_matches_entry;
// A FROM and WHERE clause for the existing responses of the key ?1. CROSS JOIN fixes the join order.
inline const std::string answers_of_key = "ringside_answer_keys AS entry CROSS JOIN " + response_by_time +
                                          " WHERE " + response_matches_entry + " AND entry.key = ?1";

inline const std::string delete_unused_entries =
    "DELETE FROM ringside_answer_keys AS entry WHERE NOT EXISTS (SELECT 1 FROM " + response_by_time +
    " WHERE " + response_matches_entry + ")";

}  // namespace ringside::store

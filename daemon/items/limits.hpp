// The limits of items. Sizes are in bytes.
#pragma once

#include <cstddef>

namespace ringside::limits {

inline constexpr std::size_t item_name_bytes = 1024;
inline constexpr std::size_t item_type_bytes = 256;  // the media type
inline constexpr std::size_t item_bytes = 1 << 20;   // the content

// How deeply JSON content may be nested. A page embeds it, so a parser that gives up on one item loses them all.
inline constexpr std::size_t item_json_depth = 200;

// The most changes in one turn or one call, and their total size.
inline constexpr std::size_t turn_item_changes = 10'000, turn_item_bytes = 16 << 20;
inline constexpr std::size_t item_batch_bytes = 24 << 20;  // the body of a POST, with room for base64

inline constexpr std::size_t item_page = 1000, item_page_default = 100;  // items on a page
inline constexpr std::size_t item_page_bytes = 4 << 20;  // a page ends with the item that exceeds this
inline constexpr std::size_t item_names = 100, item_names_bytes = 16 << 20;  // a read by name, and its result

// The most bytes of responses that a member holds for slow clients, and the size below which a response is exempt.
inline constexpr std::size_t item_unsent_bytes = 256 << 20, item_small_response_bytes = 256 << 10;

// The most rows that one statement reads or purges, because the requests of other keys may be waiting for it.
inline constexpr std::size_t item_statement_rows = 4000;
// How many rows a commit deletes for its ranges, if it has only a few. It marks the rest as deleted.
inline constexpr std::size_t item_commit_deletes = 1000;
inline constexpr std::size_t item_delete_bytes = 8 << 20;  // the most content that either of them deletes
inline constexpr std::size_t item_purge_ranges = 100;      // the most ranges in one step of a purge
inline constexpr std::size_t item_purges = 64;             // the most keys in a worker's queue of purges

}  // namespace ringside::limits

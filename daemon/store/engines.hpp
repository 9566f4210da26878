// The storage engines and their shared helpers. Private to store/.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/store/store.hpp"

namespace ringside::store {

inline constexpr auto sweep_every = std::chrono::minutes(10);
inline constexpr auto tombstone_time = std::chrono::hours(24);
inline constexpr std::string_view not_erased = "the database has skipped the erasure of a response";
inline constexpr std::string_view rejection_remedy =
    "check the key and its value against the constraints, triggers and indexes of ringside_state and "
    "ringside_answers";

inline std::int64_t millis(WallTime time) {
  return time.time_since_epoch().count();
}

Answer<std::unique_ptr<Store>> open_file(const std::string& path, const Options&);
Answer<std::unique_ptr<Store>> open_postgres(const std::string& url, const Options&);

// Encode a key for the table's key column, and decode it.
std::string key_text(std::string_view key);
std::string key_of(std::string_view text);

std::string new_id();

// Returns the write result for the row that caused this failure.
state::Written not_written(const Failure&);

// Writes rows in one transaction. After a Failure with an obstacle none of them is stored.
using WriteTogether = std::function<Answer<std::vector<state::Written>>(std::span<const state::Write>)>;

// Store::write() for both engines. If a row blocks the batch, the batch is bisected until that row is alone,
// because a database does not report which row made a statement fail. `store` reads the unwritten rows.
Answer<std::vector<state::Written>> write_batch(Store& store, std::span<const state::Write>,
                                                const WriteTogether&);

// Checks a store's recorded format and app. Returns an error if this ringside must not use the store.
Answer<void> check_tables(const std::string& where, int its_format, std::string_view its_app,
                          const std::string& app);

}  // namespace ringside::store

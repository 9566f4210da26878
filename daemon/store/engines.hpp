// The engines, and what they have in common. Inside store/ only.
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

// A key as text of the table, and back.
std::string key_text(std::string_view key);
std::string key_of(std::string_view text);

std::string new_id();

// The result for a row that is the obstacle of this failure.
state::Written not_written(const Failure&);

// Writes rows in one transaction. After a Failure with an obstacle none of them is stored.
using WriteTogether = std::function<Answer<std::vector<state::Written>>(std::span<const state::Write>)>;

// Store::write() for both engines. If a row is in the way, the batch is halved until that row is alone: a database
// does not say which row has made a statement fail. `store` reads the rows that were not written.
Answer<std::vector<state::Written>> write_batch(Store& store, std::span<const state::Write>,
                                                const WriteTogether&);

// What a store says of itself: whether this ringside may use it.
Answer<void> check_tables(const std::string& where, int its_format, std::string_view its_app,
                          const std::string& app);

}  // namespace ringside::store

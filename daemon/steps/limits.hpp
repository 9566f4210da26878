// The limits of steps. Sizes are in bytes.
#pragma once

#include <cstddef>

namespace ringside::limits {

inline constexpr std::size_t step_name_bytes = 256, step_type_bytes = 256;
inline constexpr std::size_t step_bytes = 1 << 20;  // one result
// The most results that one job may record, and their total size. One commit deletes them all.
inline constexpr std::size_t job_steps = 10'000, job_step_bytes = 32 << 20;
// The most jobs whose steps a key counts in memory. Dead letters can leave it with many more.
inline constexpr std::size_t counted_jobs = 100;

}  // namespace ringside::limits

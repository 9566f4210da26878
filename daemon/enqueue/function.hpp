// The SQL function ringside_send(), with which an app enqueues a job in its own transaction.
#pragma once

#include "daemon/store/part_tables.hpp"

namespace ringside::enqueue {

[[nodiscard]] store::Function send_function();

// Returns a PL/pgSQL block that sets the variable `key_slice` to ring::slice_of() the bytes in `key_bytes`.
[[nodiscard]] std::string slice_block();

}  // namespace ringside::enqueue

// The statements that store a batch of writes in PostgreSQL. Private to store/.
#pragma once

#include "daemon/store/postgres_rows.hpp"
#include "daemon/store/postgres_session.hpp"

namespace ringside::store {

// Stores the writes in one transaction, and sets `results`. All writes must be of the same generation (the
// store's history since its last restore), and `keys` must be their keys. Returns false if the transaction
// failed or the connection was lost; the session's connection then has the error.
[[nodiscard]] bool write_in_postgres(PgSession&, std::span<const keys::Write>, const KeyArrays& keys,
                                     WallTime now, std::vector<keys::Written>& results);

}  // namespace ringside::store

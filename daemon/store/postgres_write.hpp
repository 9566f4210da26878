// The statements that store a batch of writes in PostgreSQL. Private to store/.
#pragma once

#include "daemon/store/postgres_rows.hpp"
#include "daemon/store/postgres_session.hpp"

namespace ringside::store {

// Writes in one transaction, and sets `results`. The writes have one generation, and `keys` are theirs. Returns false
// if nothing was stored or the connection was lost; see the session's connection.
[[nodiscard]] bool write_in_postgres(PgSession&, std::span<const keys::Write>, const KeyArrays& keys,
                                     WallTime now, std::vector<keys::Written>& results);

}  // namespace ringside::store

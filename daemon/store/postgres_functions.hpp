// Installs the SQL functions that features offer to apps (part_tables.hpp), and listens to their notifications.
// Private to store/.
#pragma once

#include "daemon/store/postgres_connection.hpp"

namespace ringside::store {

// Creates the functions that are missing, and replaces those of another build, which keeps their grants. Only a
// lost connection is a failure, because members don't need the functions. After any other error,
// `warning` says what is wrong and what to do about it.
//
// A feature with functions has one table that apps write through them, whose column `number` comes from the sequence
// TABLE_numbers. The functions and the sequence get the owner of that table.
[[nodiscard]] Answer<void> install_functions(PgConnection&, const Schema&, const std::string& store_id,
                                             std::string& warning);
// Moves each of those sequences past the numbers in its table, which may have been copied from another store.
[[nodiscard]] Answer<void> advance_sequences(PgConnection&, const Schema&);
// Adds a warning for each function that is missing, outdated or open to all users.
[[nodiscard]] Answer<void> check_functions(PgConnection&, const Schema&, const std::string& store_id,
                                           std::vector<Finding>&);

[[nodiscard]] std::unique_ptr<Subscription> subscribe(std::shared_ptr<PgEndpoint>,
                                                      const std::string& store_id);

}  // namespace ringside::store

// Values derived from a configuration: a digest that shows whether two nodes have the same settings, the
// enabled features, and the app's callback paths, which only ringside may call. Pure: no clock, I/O or
// threads.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "daemon/config/config.hpp"
#include "daemon/routes/callbacks.hpp"

namespace ringside::config {

// Returns a hash, in 16 hex digits, of the settings that members should agree on (see Option::is_shared).
// The source of a value (file, variable, flag) has no effect. Not resistant to deliberate collisions.
[[nodiscard]] std::string digest(const Config&);

// Returns each feature's name and state: "on", "off", or a mode such as "certs".
[[nodiscard]] std::vector<std::pair<std::string, std::string>> features(const Config&);

// Returns the app paths that only ringside may call. A reload does not change them. The item for the
// /actors/ paths is last in the list, so any other item that matches a request takes precedence.
[[nodiscard]] routes::Callbacks callbacks_of(const Config&);

// Returns the paths of all configured files that hold keys, certificates, tokens or passwords. An option that
// is not set yields an empty string.
[[nodiscard]] std::vector<std::string> secret_files(const Config&);

// Returns a warning with a remedy if routes are configured without listen.ingress, and otherwise an empty
// string. This isn't an error, because members that get their requests through another member still need the
// routes that keep a key or session on one member (`pin`, `learn` and `session`).
[[nodiscard]] std::string routes_without_listener(const Config&);

// Whether state.store is a database server, which members on several hosts can share.
[[nodiscard]] bool has_database(const Config&);
// Whether members prove their identity to each other, with a cluster key or with certificates.
[[nodiscard]] bool authenticates_peers(const Config&);

}  // namespace ringside::config

// Reads the secrets and certificates that the options name, at startup and again on each reload
// (running_config.hpp). Also handles cluster keys changed with `ringside keyring`, which are stored in
// node.data_dir (decisions/0044).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "daemon/api/admin.hpp"
#include "daemon/base/result.hpp"
#include "daemon/config/config.hpp"
#include "daemon/control/webhooks.hpp"
#include "daemon/security/cluster_key.hpp"
#include "daemon/security/tls.hpp"
#include "daemon/security/tokens.hpp"

namespace ringside::app {

struct Secrets {
  security::PeerSecurity peers;
  std::optional<security::Keyring> keyring;  // nullopt: members use plaintext or certificates
  std::vector<std::string> key_file_ids;     // ids of the keys in security.cluster_key_file
  std::string outdated_keyring_file;  // stale keyring file that delete_outdated_keyring() deletes, or empty
  security::TlsPtr clients;           // TLS context for clients; null: no listener offers TLS
  std::int64_t certificates_end = 0;  // earliest certificate expiry, in seconds since 1970; 0: none
  security::TokensPtr tokens;         // null: API clients need no token
  security::AppTokenPtr app_token;    // null: no token is sent to the app
  std::string store_password;         // empty: there is no state.password_file
  control::Webhooks::Secrets webhooks;
};

// Reads all secrets. `config.node.name` must be set. The error names option, file, cause and remedy.
[[nodiscard]] Result<Secrets, std::string> read_secrets(const config::Config&);

// Deletes the keyring file that Secrets::outdated_keyring_file names. Call it once the given secrets are in
// force.
void delete_outdated_keyring(Secrets&);

// Applies one change to the keyring, writes the keyring to disk, and returns the new secrets. The error is
// one sentence and means that nothing was changed.
[[nodiscard]] Result<Secrets, std::string> change_keyring(const config::Config&, const Secrets&,
                                                          const api::KeyringCommand&);

}  // namespace ringside::app

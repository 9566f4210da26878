#include "daemon/app/secrets.hpp"

#include <unistd.h>

#include <algorithm>
#include <ctime>
#include <utility>

#include "daemon/net/whole_file.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/security/certificate.hpp"
#include "daemon/security/secret.hpp"

namespace ringside::app {
namespace {

using security::TlsPtr;
using Kind = api::KeyringCommand::Kind;

constexpr std::int64_t day_seconds = 86'400, expiry_warning_days = 14;

std::string keyring_file(const config::Config& config) {
  return config.node.data_dir + "/keyring";
}

// Reads the keyring that is stored in node.data_dir; nullopt: there is none.
Result<std::optional<security::StoredKeyring>, std::string> read_stored_keyring(
    const config::Config& config) {
  using Stored = std::optional<security::StoredKeyring>;
  if (config.node.data_dir.empty()) return Stored();
  const auto path = keyring_file(config);
  if (::access(path.c_str(), F_OK) != 0) return Stored();
  const auto text = security::read_secret_file(path);
  auto stored = text ? security::parse_stored_keyring(text->text)
                     : Result<security::StoredKeyring, std::string>(text.error());
  if (!stored)
    return "node.data_dir: " + path + ": " + stored.error() +
           "; without that file the keys of security.cluster_key_file are used";
  return Stored(std::move(*stored));
}

// Reads the cluster keys. A keyring saved in node.data_dir wins, unless the key file has changed since.
Result<TlsPtr, std::string> read_cluster_keys(const config::Config& config, Secrets& into) {
  const auto& file = config.security.cluster_key_file;
  const auto text = security::read_secret_file(file);
  if (!text) return "security.cluster_key_file: " + text.error();
  auto keys = security::parse_cluster_keys(text->text);
  if (!keys) return "security.cluster_key_file: " + file + ": " + keys.error();
  auto stored = read_stored_keyring(config);
  if (!stored) return std::move(stored).error();
  into.key_file_ids = security::Keyring(*keys).ids();
  const bool use_stored = *stored && security::overrides_key_file(**stored, *keys);
  if (*stored)
    obs::log(obs::Level::info, use_stored ? "keyring_restored" : "keyring_replaced",
             {{"file", keyring_file(config)},
              {"meaning", use_stored ? "using the most recently installed keys"
                                     : "security.cluster_key_file has changed since, so its keys are used"}});
  if (*stored && !use_stored) into.outdated_keyring_file = keyring_file(config);
  into.keyring.emplace(use_stored ? std::move((*stored)->keys) : std::move(*keys));
  return security::Tls::with_keys(into.keyring->keys());
}

// Reads a certificate and its private key. `option`, such as "listen.tls", is the prefix of error messages.
Result<security::CertificateFiles, std::string> read_certificate(const std::string& option,
                                                                 const std::string& cert_file,
                                                                 const std::string& key_file) {
  const auto cert = security::read_public_file(cert_file);
  if (!cert) return option + ".cert: " + cert.error();
  const auto key = security::read_secret_file(key_file);
  if (!key) return option + ".key: " + key.error();
  return security::CertificateFiles{.ca = {},
                                    .cert = cert->text,
                                    .key = key->text,
                                    .ca_file = {},
                                    .cert_file = cert_file,
                                    .key_file = key_file};
}

// Records the earliest expiry in into.certificates_end. Warns if the certificate expires within
// expiry_warning_days.
void check_expiry(const security::CertificateFiles& files, Secrets& into) {
  const auto end = security::certificate_expiry(files.cert);
  if (!end) return;
  into.certificates_end = into.certificates_end == 0 ? *end : std::min(into.certificates_end, *end);
  const std::int64_t now = std::time(nullptr);
  if (now + expiry_warning_days * day_seconds < *end) return;
  obs::log(obs::Level::warn, now < *end ? "certificate_ends_soon" : "certificate_has_ended",
           {{"file", files.cert_file},
            {"days_left", (*end - now) / day_seconds},
            {"remedy", "replace the file with a renewed certificate"}});
}

Result<TlsPtr, std::string> read_peer_certificates(const config::Config& config, Secrets& into) {
  const auto& names = config.security.tls;
  auto files = read_certificate("security.tls", names.cert, names.key);
  if (!files) return std::move(files).error();
  const auto ca = security::read_public_file(names.ca);
  if (!ca) return "security.tls.ca: " + ca.error();
  files->ca_file = names.ca;
  files->ca = ca->text;
  check_expiry(*files, into);
  return security::Tls::with_certificates(*files, config.node.name);
}

// Applies one change to the keyring, in memory only. The error is one sentence.
Result<void, std::string> apply_keyring_command(const api::KeyringCommand& command,
                                                security::Keyring& keyring) {
  switch (command.kind) {
    case Kind::list: return {};
    case Kind::use: return keyring.use(command.id);
    case Kind::remove: return keyring.remove(command.id);
    case Kind::install: break;
  }
  auto keys = security::parse_cluster_keys(command.key);
  if (!keys || keys->size() != 1) return std::string("expected exactly one key to install");
  return keyring.install(keys->front());
}

}  // namespace

Result<Secrets, std::string> read_secrets(const config::Config& config) {
  Secrets secrets;
  const auto mode = config.security.tls.mode;
  const bool with_keys = mode == config::TlsMode::automatic && !config.security.cluster_key_file.empty();
  if (with_keys || mode == config::TlsMode::certs) {
    auto tls = with_keys ? read_cluster_keys(config, secrets) : read_peer_certificates(config, secrets);
    if (!tls) return std::move(tls).error();
    const auto plain = config.security.tls.plain;
    secrets.peers = {.tls = std::move(*tls),
                     .takes_plain = plain != config::PlainPeers::refuse,
                     .dials_plain = plain == config::PlainPeers::dial};
  }
  if (const auto& names = config.listen.tls; !names.cert.empty()) {
    const auto files = read_certificate("listen.tls", names.cert, names.key);
    auto tls = files ? security::Tls::for_https_server(*files) : Result<TlsPtr, std::string>(files.error());
    if (!tls) return std::move(tls).error();
    check_expiry(*files, secrets);
    secrets.clients = std::move(*tls);
  }
  if (const auto& file = config.security.api_token_file; !file.empty()) {
    const auto text = security::read_secret_file(file);
    if (!text) return "security.api_token_file: " + text.error();
    auto tokens = security::Tokens::parse(text->text);
    if (!tokens) return "security.api_token_file: " + file + ": " + tokens.error();
    secrets.tokens = std::make_shared<const security::Tokens>(std::move(*tokens));
  }
  if (const auto& file = config.security.app_token_file; !file.empty()) {
    const auto text = security::read_secret_file(file);
    if (!text) return "security.app_token_file: " + text.error();
    auto token = security::parse_app_token(text->text);
    if (!token) return "security.app_token_file: " + file + ": " + token.error();
    secrets.app_token = std::move(*token);
  }
  if (const auto& file = config.state.password_file; !file.empty()) {
    auto password = security::read_password_file(file);
    if (!password) return "state.password_file: " + password.error();
    secrets.store_password = std::move(password->text);
  }
  auto webhooks = control::Webhooks::read_secrets(config);
  if (!webhooks) return std::move(webhooks).error();
  secrets.webhooks = std::move(*webhooks);
  return secrets;
}

void delete_outdated_keyring(Secrets& secrets) {
  if (!secrets.outdated_keyring_file.empty()) ::unlink(secrets.outdated_keyring_file.c_str());
  secrets.outdated_keyring_file.clear();
}

Result<Secrets, std::string> change_keyring(const config::Config& config, const Secrets& in_force,
                                            const api::KeyringCommand& command) {
  if (!in_force.keyring)
    return std::string(
        "it has no cluster key (security.cluster_key_file), so there is none to list or change");
  Secrets changed = in_force;
  if (auto applied = apply_keyring_command(command, *changed.keyring); !applied)
    return std::move(applied).error();
  if (changed.keyring->ids() == in_force.keyring->ids()) return changed;
  if (config.node.data_dir.empty())
    return std::string(
        "it has no node.data_dir, so the change would be lost on restart; set that, or change its "
        "security.cluster_key_file and reload it");
  const auto text = security::to_text({changed.keyring->keys(), changed.key_file_ids});
  if (auto kept = net::write_file_atomically(keyring_file(config), text); !kept)
    return std::move(kept).error();
  changed.peers.tls = security::Tls::with_keys(changed.keyring->keys());
  return changed;
}

}  // namespace ringside::app

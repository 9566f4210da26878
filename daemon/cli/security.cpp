// The commands `keygen`, `token` and `cert` create secrets and need no daemon. The command `keyring` asks one
// member to list or change the cluster keys of all members.
#include <sys/stat.h>

#include "daemon/cli/http_client.hpp"
#include "daemon/cli/render.hpp"
#include "daemon/config/syntax.hpp"
#include "daemon/security/certificate.hpp"
#include "daemon/security/cluster_key.hpp"
#include "daemon/security/secret.hpp"
#include "daemon/security/tokens.hpp"

namespace ringside::cli {
namespace {

void write_file(const Context& cli, const std::string& path, const std::string& text, mode_t mode) {
  write_new(path, text, mode);
  cli.out << path << "\n";
}

void write_identity(const Context& cli, const std::string& stem, const security::Identity& identity) {
  write_file(cli, stem + "-key.pem", identity.key, 0600);
  write_file(cli, stem + ".pem", identity.certificate, 0644);
}

security::ClusterKey read_single_key(const std::string& file) {
  const auto keys = security::parse_cluster_keys(value_of(security::read_secret_file(file), failed).text);
  if (!keys) throw Stop(failed, file + ": " + keys.error());
  if (keys->size() != 1)
    throw Stop(failed, file + " contains " + std::to_string(keys->size()) + " keys; use a file with one key");
  return keys->front();
}

// Returns the id of a cluster key. `text` is the id itself or the path of the key's file.
std::string key_id(const std::string& text) {
  const bool is_id = text.size() == 8 && text.find_first_not_of("0123456789abcdef") == text.npos;
  return is_id ? text : read_single_key(text).id;
}

HttpRequest install_key_request(const Context& cli) {
  const auto key = read_single_key(cli.words[1]);
  const Endpoint api = api_address(cli);
  if (!api.tls && !api.address.is_loopback())
    throw Stop(usage, "the key would be sent unencrypted to " + api.address.to_string() +
                          "; use https://, or run this on the node's own host");
  return {"/v1/keyring", "POST", {{"key", security::hex(key.bytes)}}};
}

// Writes the secret to standard output or to a new file. A file that already has a secret is left unchanged,
// so that a service can run the command at each start.
void write_secret(const Context& cli, const std::string& text) {
  const auto file = cli.get("--to");
  struct stat existing{};
  if (!file)
    cli.out << text;
  else if (::stat(file->c_str(), &existing) != 0)
    write_file(cli, *file, text, 0600);
  else if (existing.st_size == 0)
    throw Stop(failed, *file + " exists and is empty; remove it");
}

}  // namespace

void keygen(const Context& cli) {
  write_secret(cli, security::new_key_text());
}

void token(const Context& cli) {
  if (cli.words[0] != "new") throw Stop(usage, "use `ringside token new [--role app|read|ops]`");
  const std::string role = cli.get("--role").value_or("app");
  if (role != "app" && role != "read" && role != "ops")
    throw Stop(usage, "--role must be app, read or ops, not '" + role + "'");
  write_secret(cli, (role == "app" ? "" : role + " ") + security::new_token() + "\n");
}

void cert(const Context& cli) {
  const bool is_ca = cli.words[0] == "ca";
  if ((!is_ca && cli.words[0] != "node") || cli.words.size() != (is_ca ? 1U : 2U))
    throw Stop(usage, "use `ringside cert ca` or `ringside cert node NAME`");
  const auto days = static_cast<int>(cli.number("--days", is_ca ? 3650 : 365, 1, 36'500));
  const std::string folder = cli.get("--folder").value_or(".") + "/";
  if (is_ca) return write_identity(cli, folder + "ca", security::make_authority("ringside", days));
  const std::string& name = cli.words[1];
  // The name becomes a file name, so it must not begin with a dot.
  if (name.empty() || name.front() == '.' || !config::check_name(name).empty())
    throw Stop(usage, "'" + name + "' is not a valid node.name: 1 to 63 letters, digits, '.', '_' or '-'");
  const auto certificate = security::read_public_file(folder + "ca.pem");
  if (!certificate) throw Stop(failed, certificate.error() + "; `ringside cert ca` creates it");
  const auto key = value_of(security::read_secret_file(folder + "ca-key.pem"), failed);
  const auto identity = value_of(security::make_member({certificate->text, key.text}, name, days), failed);
  write_identity(cli, folder + name, identity);
}

void keyring(const Context& cli) {
  const std::string& what = cli.words[0];
  const bool known = what == "list" || what == "install" || what == "use" || what == "remove";
  if (!known || cli.words.size() != (what == "list" ? 1U : 2U))
    throw Stop(
        usage,
        "use `ringside keyring list`, or `ringside keyring install|use|remove` with the file or id of a key");
  const HttpRequest call = what == "list"      ? HttpRequest{"/v1/keyring"}
                           : what == "install" ? install_key_request(cli)
                           : what == "use"
                               ? HttpRequest{"/v1/keyring/primary", "PUT", {{"id", key_id(cli.words[1])}}}
                               : HttpRequest{"/v1/keyring/" + key_id(cli.words[1]), "DELETE"};
  const Json done = show(cli, call, "nodes", render_keyring);
  for (const Json& node : done.at("nodes"))
    if (node.at("ok") != true) throw Stop(failed);
}

}  // namespace ringside::cli

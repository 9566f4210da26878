// keygen, token, cert: create secrets without a daemon. keys: lists and changes the cluster keys of all
// members through one member.
#include <sys/stat.h>

#include <algorithm>
#include <tuple>

#include "daemon/cli/api_client.hpp"
#include "daemon/cli/render.hpp"
#include "daemon/config/syntax.hpp"
#include "daemon/security/certificate.hpp"
#include "daemon/security/cluster_key.hpp"
#include "daemon/security/secret.hpp"
#include "daemon/security/tokens.hpp"

namespace ringside::cli {
namespace {

// The name becomes a file name, so it must not begin with a dot.
bool is_node_name(const std::string& text) {
  return !text.empty() && text.front() != '.' && config::check_name(text).empty();
}

int write_identity(Terminal& terminal, const std::string& stem, const security::Identity& made) {
  for (const auto& [path, text, mode] : {std::tuple{stem + "-key.pem", made.key, mode_t{0600}},
                                         {stem + ".pem", made.certificate, mode_t{0644}}}) {
    write_new(path, text, mode);
    terminal.out << path << "\n";
  }
  return ok;
}

security::ClusterKey read_single_key(const std::string& file) {
  const auto keys = security::parse_cluster_keys(value_of(security::read_secret_file(file), failed).text);
  if (!keys) throw Stop(failed, file + ": " + keys.error());
  if (keys->size() != 1)
    throw Stop(failed, file + " contains " + std::to_string(keys->size()) + " keys; use a file with one key");
  return keys->front();
}

bool is_key_id(std::string_view text) {
  return text.size() == 8 && text.find_first_not_of("0123456789abcdef") == text.npos;
}

ApiCall install_call(Terminal& terminal, const Arguments& arguments) {
  const auto key = read_single_key(arguments.words[1]);
  const Endpoint api = api_address(terminal, arguments);
  if (!api.tls && !api.address.is_loopback())
    throw Stop(usage, "the key would be readable on its way to " + api.address.to_string() +
                          "; use https://, or run this on the node's own host");
  return {"/v1/keyring", "POST", {{"key", security::hex(key.bytes)}}};
}

// Writes the secret to standard output or to a new file. A file that already has a secret is left unchanged,
// so that a service can run the command at each start.
int write_secret(Terminal& terminal, const Arguments& arguments, const std::string& text) {
  const auto file = arguments.get("--to");
  struct stat there{};
  if (!file) {
    terminal.out << text;
  } else if (::stat(file->c_str(), &there) != 0) {
    write_new(*file, text, 0600);
    terminal.out << *file << "\n";
  } else if (there.st_size == 0) {
    throw Stop(failed, *file + " exists and is empty; remove it");
  }
  return ok;
}

}  // namespace

int keygen(Terminal& terminal, const Arguments& arguments) {
  return write_secret(terminal, arguments, security::new_key_text());
}

int token(Terminal& terminal, const Arguments& arguments) {
  if (arguments.words[0] != "new") throw Stop(usage, "use `ringside token new [--role app|read|ops]`");
  const std::string role = arguments.get("--role").value_or("app");
  if (role != "app" && role != "read" && role != "ops")
    throw Stop(usage, "--role is app, read or ops, not '" + role + "'");
  return write_secret(terminal, arguments, (role == "app" ? "" : role + " ") + security::new_token() + "\n");
}

int cert(Terminal& terminal, const Arguments& arguments) {
  const bool is_ca = arguments.words[0] == "ca";
  if ((!is_ca && arguments.words[0] != "node") || arguments.words.size() != (is_ca ? 1U : 2U))
    throw Stop(usage, "use `ringside cert ca` or `ringside cert node NAME`");
  const auto days = static_cast<int>(arguments.number("--days", is_ca ? 3650 : 365, 1, 36'500));
  const std::string folder = arguments.get("--folder").value_or(".") + "/";
  if (is_ca) return write_identity(terminal, folder + "ca", security::make_authority("ringside", days));
  const std::string& name = arguments.words[1];
  if (!is_node_name(name))
    throw Stop(usage, "'" + name + "' is not a valid node.name: 1 to 63 letters, digits, '.', '_' or '-'");
  const auto certificate = security::read_public_file(folder + "ca.pem");
  if (!certificate) throw Stop(failed, certificate.error() + "; `ringside cert ca` creates it");
  const auto key = value_of(security::read_secret_file(folder + "ca-key.pem"), failed);
  const auto made = value_of(security::make_member({certificate->text, key.text}, name, days), failed);
  return write_identity(terminal, folder + name, made);
}

int keys(Terminal& terminal, const Arguments& arguments) {
  const std::string& what = arguments.words[0];
  const bool known = what == "list" || what == "install" || what == "use" || what == "remove";
  if (!known || arguments.words.size() != (what == "list" ? 1U : 2U))
    throw Stop(
        usage,
        "use `ringside keys list`, or `ringside keys install|use|remove` with the file or id of a key");
  const auto id = [&] {
    return is_key_id(arguments.words[1]) ? arguments.words[1] : read_single_key(arguments.words[1]).id;
  };
  const ApiCall call = what == "list"      ? ApiCall{"/v1/keyring"}
                       : what == "install" ? install_call(terminal, arguments)
                       : what == "use"     ? ApiCall{"/v1/keyring/primary", "PUT", {{"id", id()}}}
                                           : ApiCall{"/v1/keyring/" + id(), "DELETE"};
  const Json nodes = show(terminal, arguments, call, "nodes", render_keys).at("nodes");
  return std::ranges::all_of(nodes, [](const Json& node) { return node.at("ok") == true; }) ? ok : failed;
}

}  // namespace ringside::cli

#include "daemon/config/syntax.hpp"

#include <algorithm>

#include "daemon/base/address.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/network.hpp"
#include "daemon/base/text.hpp"

namespace ringside::config {
namespace {

constexpr std::string_view name_characters =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-";

bool is_plain_name(std::string_view text, std::size_t bytes_max) {
  return text.size() <= bytes_max && text.find_first_not_of(name_characters) == text.npos;
}

bool is_visible_ascii(std::string_view text) {
  return std::ranges::all_of(text, [](char c) { return c > ' ' && c < '\x7f'; });
}

// libpq decodes the names of a URL's parameters, so an escaped name could spell "password".
bool has_escaped_parameter_name(const std::string& url) {
  const auto query = url.find('?');
  return query != url.npos &&
         std::ranges::any_of(split(url.substr(query + 1), '&'),
                             [](const std::string& each) { return each.find('%') < each.find('='); });
}

// Checks an address that is dialled: it must be TCP, with a port other than 0.
std::string check_remote_address(std::string_view text, std::uint16_t default_port) {
  const auto address = parse_address(text, default_port);
  if (!address) return quote(text) + ": " + address.error();
  if (address->is_unix()) return quote(text) + " is a unix socket; other machines need host:port";
  if (address->port == 0) return quote(text) + ": nothing can connect to port 0";
  if (address->is_wildcard()) return quote(text) + " is a wildcard address, which nothing can connect to";
  return "";
}

}  // namespace

std::string check_cluster(const std::string& text) {
  if (text.empty() || text.size() > limits::cluster_bytes || !is_visible_ascii(text))
    return quote(text) + " is not a cluster name: 1 to 255 printable characters without spaces";
  return "";
}

std::string check_path(const std::string& text) {
  if (text.empty() || (text.front() == '/' && is_visible_ascii(text) && text.find('#') == text.npos))
    return "";
  return quote(text) + " is not a path: it must begin with / and contain no spaces or #, e.g. /health";
}

std::string check_name(const std::string& text) {
  if (is_plain_name(text, limits::name_bytes)) return "";
  if (text.find(':') != text.npos) return quote(text) + " looks like an address; a name must not contain ':'";
  if (text.find('#') != text.npos)
    return quote(text) + " contains '#', which is reserved as a separator on the ring";
  return quote(text) + " is not a name: 1 to 63 letters, digits, '.', '_' or '-'";
}

std::string check_label(const std::string& text) {
  const auto equals = text.find('=');
  const auto key = text.substr(0, equals);
  const auto value = text.substr(equals + 1);
  if (key.empty()) return "a label needs a key, e.g. zone=eu";
  if (key.starts_with("__")) return "label " + quote(key) + ": keys that start with __ are reserved";
  if (key.size() > limits::label_key_bytes)
    return "label " + quote(key) + ": the key is longer than 32 bytes";
  if (value.size() > limits::label_value_bytes)
    return "label " + quote(key) + ": the value is longer than 128 bytes";
  return "";
}

std::string check_listen_http(const std::string& text) {
  const auto address = parse_http_address(text);
  return address ? "" : quote(text) + ": " + address.error();
}

std::string check_listen_tchannel(const std::string& text) {
  const auto address = parse_address(text);
  return address ? "" : quote(text) + ": " + address.error();
}

std::string check_listen_peer(const std::string& text) {
  const auto address = parse_address(text);
  if (!address) return quote(text) + ": " + address.error();
  if (address->is_unix()) return quote(text) + " is a unix socket; other machines need host:port";
  return "";
}

std::string check_advertise(const std::string& text) {
  return text.empty() ? "" : check_remote_address(text, peer_port);
}

std::string check_app_address(const std::string& text) {
  const auto address = parse_address(text);
  return text.empty() || (address && address->is_unix()) ? "" : check_remote_address(text, 0);
}

std::string check_other_app(const std::string& text) {
  const auto equals = text.find('=');
  if (equals == text.npos || equals == 0)
    return quote(text) + " is not an app and its address, e.g. shop=10.0.0.5:3500";
  const std::string address = text.substr(equals + 1);
  return address.empty() ? quote(text) + " has no address" : check_app_address(address);
}

std::string check_seed(const std::string& text) {
  std::string_view rest = text;
  if (take_prefix(rest, "dns://"))
    return check_remote_address(rest, peer_port).empty()
               ? ""
               : quote(text) + " is not dns://name or dns://name:port";
  if (take_prefix(rest, "srv://")) {
    const bool is_name = !rest.empty() && rest.find_first_of(":/ ") == rest.npos;
    return is_name ? "" : quote(text) + " is not srv://name; the ports come from the SRV records";
  }
  if (take_prefix(rest, "file:")) return rest.empty() ? quote(text) + " is not file:path" : "";
  if (text.find("://") != text.npos)
    return quote(text) + " is not a seed: host:port, dns://name:port, srv://name or file:path";
  return check_remote_address(text, peer_port);
}

std::string check_host_name(const std::string& text) {
  const std::string_view name = std::string_view(text).substr(text.starts_with("*.") ? 2 : 0);
  const bool v6 =
      name.starts_with('[') && name.ends_with(']') && Network::parse(name.substr(1, name.size() - 2));
  if (v6) return "";
  if (name.find(':') != name.npos) return quote(text) + ": expected a name without a port";
  if (!name.empty() && !name.starts_with('.') && is_plain_name(name, limits::host_name_bytes)) return "";
  return quote(text) + " is not a host name: letters, digits, '.', '_' or '-', optionally prefixed with *.";
}

std::string check_api_host(const std::string& text) {
  if (text == "*") return "";
  if (text.find("://") != text.npos)
    return quote(text) + " is an origin; expected a name, with or without a port";
  const auto address = parse_address(text, 1);
  if (!address) return quote(text) + ": " + address.error();
  if (address->is_unix()) return quote(text) + " is a unix socket, which accepts any host name";
  if (address->port == 0) return quote(text) + ": port 0 cannot be requested";
  if (address->is_wildcard()) return quote(text) + " is a wildcard address; * allows any name";
  const bool v6 = address->host.find(':') != address->host.npos;
  return check_host_name(v6 ? "[" + address->host + "]" : address->host);
}

std::string check_origin(const std::string& text) {
  const std::string example =
      " is not an origin: scheme://host or scheme://host:port, as https://shop.example";
  const auto scheme = text.find("://");
  if (scheme == text.npos || scheme == 0) return quote(text) + example;
  const std::string rest = text.substr(scheme + 3);
  if (rest.find_first_of("/?#*") != rest.npos || !check_api_host(rest).empty()) return quote(text) + example;
  if ((text.starts_with("http://") && text.ends_with(":80")) ||
      (text.starts_with("https://") && text.ends_with(":443")))
    return quote(text) + ": remove the scheme's default port, as browsers do";
  return "";
}

std::string check_app_origin(const std::string& text) {
  if (!text.starts_with("http://") && !text.starts_with("https://"))
    return quote(text) + " must begin with https:// or http://, as in https://shop.example";
  // Frameworks compare Origin byte by byte with a URL that they have normalized.
  if (std::ranges::any_of(text, [](char c) { return c >= 'A' && c <= 'Z'; }))
    return quote(text) + ": write it in lower case, as browsers do";
  return check_origin(text);
}

std::string check_origin_pattern(const std::string& text) {
  if (text == "*") return "";
  const auto wildcard = text.find("://*.");
  if (wildcard == text.npos && text.find('*') == text.npos) return check_origin(text);
  if (wildcard != text.npos && check_origin(std::string(text).replace(wildcard + 3, 1, "a")).empty())
    return "";
  return quote(text) +
         " is not a pattern of origins, such as https://*.shop.example or "
         "https://*.shop.example:8443; leave out the scheme's default port";
}

std::string check_network(const std::string& text) {
  return text == "unix" ? "" : check_cidr(text);
}

std::string check_cidr(const std::string& text) {
  const auto network = Network::parse(text);
  return network ? "" : network.error();
}

std::string check_statsd_address(const std::string& text) {
  return text.empty() ? "" : check_remote_address(text, 0);
}

std::string check_statsd_prefix(const std::string& text) {
  if (is_plain_name(text, limits::statsd_prefix_bytes) && !text.ends_with('.')) return "";
  return quote(text) + " is not a prefix: up to 200 letters, digits, '.', '_' or '-', not ending in a dot";
}

// Checks state.store. A password in the URL is refused: the configuration and process lists would show it.
std::string check_store(const std::string& text) {
  if (text.starts_with("file:~"))
    return quote(text) + " has a ~ that the shell has not expanded; write file:$HOME/...";
  if (text.starts_with("file::")) return quote(text) + " names no file, and a store cannot be in memory";
  if (text.empty() || text == "file" ||
      (text.starts_with("file:") && text != "file:" && !text.ends_with('/')))
    return "";
  std::string_view rest = text;
  if (rest.starts_with("postgres+") || rest.starts_with("postgresql+"))
    return "the URL names a driver; remove the suffix, such as +psycopg2, so that it begins with "
           "postgresql://";
  if (!take_prefix(rest, "postgres://") && !take_prefix(rest, "postgresql://")) {
    const bool may_have_password = text.find_first_of(":@=") != text.npos && !text.starts_with("file:");
    return (may_have_password ? "the value" : quote(text)) +
           " is not a store: file, file:/path/state.db or postgres://USER@HOST/DATABASE";
  }
  // A password may contain an unescaped '/' or '?'.
  const auto at = rest.rfind('@');
  const bool secret = (at != rest.npos && rest.find(':') < at) || rest.find("password=") != rest.npos ||
                      has_escaped_parameter_name(text);
  if (secret)
    return "the URL contains a password; move it to a file, and point to that with state.password_file or "
           "?passfile=";
  return "";
}

}  // namespace ringside::config

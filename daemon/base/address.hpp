// An address to listen on or to dial: a TCP host and port, or a unix socket. Written `host:port`,
// `[v6]:port`, `*:port` for all addresses of this host, `unix:/path`, and for HTTP also `https://host:port`.
// The option table, the listeners and the clients use the same parser.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "daemon/base/result.hpp"

namespace ringside {

struct Address {
  std::string host;        // name or literal, without brackets; empty for a unix socket
  std::uint16_t port = 0;  // 0: pick a free one (listeners only)
  std::string unix_path;   // not empty: a unix socket
  bool tls = false;        // HTTP over TLS, written https://host:port
  [[nodiscard]] bool is_unix() const { return !unix_path.empty(); }
  [[nodiscard]] bool is_loopback() const;  // unix socket, localhost, 127.0.0.0/8 or ::1
  [[nodiscard]] bool is_wildcard() const;  // 0.0.0.0 (all IPv4 addresses) or :: (all addresses)
  [[nodiscard]] std::string to_string() const;
  friend bool operator==(const Address&, const Address&) = default;
};

// Parses an address. The error is one sentence that names what is wrong, e.g. "port 70000 is over 65535". If
// `default_port` is 0, the text must have a port.
[[nodiscard]] Result<Address, std::string> parse_address(std::string_view text,
                                                         std::uint16_t default_port = 0);
// Parses an HTTP address: http:// or https:// may precede the address, and a '/' may follow it.
[[nodiscard]] Result<Address, std::string> parse_http_address(std::string_view text,
                                                              std::uint16_t default_port = 0);

}  // namespace ringside

// Queries the kernel about a server on this machine (sock_diag(7), as `ss` does): whether it has accepted a
// connection and read its data, and whether it is still the same process. The answers distinguish a server
// that is busy with a long request from one that has stopped. To a client, the two look the same.
#pragma once

#include <cstdint>
#include <set>

namespace ringside::net {

// Whether the server on `port` neglects all its connections: each is unaccepted or has unread data. Returns
// false if no connection is visible, for example because the server is in another network namespace.
[[nodiscard]] bool all_untaken(std::uint16_t port);

// Returns the cookie (the kernel's id) of the oldest socket that listens on this port, or 0 if none is
// visible. The kernel does not reuse a cookie until it reboots.
[[nodiscard]] std::uint64_t oldest_listener(std::uint16_t port);

// Returns the ports of those sockets among `inodes` that listen for TCP connections.
[[nodiscard]] std::set<std::uint16_t> listening_ports(const std::set<std::uint64_t>& inodes);

}  // namespace ringside::net

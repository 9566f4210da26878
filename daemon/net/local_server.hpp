// Queries the kernel about a server on this machine (sock_diag(7), as `ss` does): whether it has accepted a
// connection and read its data, and whether it is still the same process. The answers distinguish a server
// that is busy with a long request from one that has stopped. To a client, the two look the same.
#pragma once

#include <cstdint>

namespace ringside::net {

// True if this port has open connections and each is either not accepted or has unread data. False if the
// server has read all data of at least one, or if no connection is visible, as in another network namespace.
[[nodiscard]] bool all_untaken(std::uint16_t port);

// Returns the cookie (the kernel's id) of the oldest socket that listens on this port, or 0 if none is
// visible. The kernel does not reuse a cookie until it reboots.
[[nodiscard]] std::uint64_t oldest_listener(std::uint16_t port);

}  // namespace ringside::net

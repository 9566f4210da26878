// Chooses the advertised address: what peers dial, and the key of this node in every member list. This is the
// initial choice; AddressKeeper changes it while the daemon runs. On the control thread.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "daemon/base/address.hpp"
#include "daemon/base/result.hpp"

namespace ringside::control {

// `configured` is the option `advertise`; if it is empty, the listening address is used. A wildcard becomes
// the kernel's source address towards the first literal seed, else towards the default route, else the first
// non-loopback interface. The result is always ip:port, because a name and its address would be two different
// members. The error is one sentence with the remedy.
[[nodiscard]] Result<Address, std::string> advertised_address(const std::string& configured,
                                                              const Address& listening,
                                                              const std::vector<std::string>& seeds);

// The addresses of this machine that are up and that others could dial, loopback ones too; without ports.
[[nodiscard]] std::vector<std::string> own_hosts();
// The kernel's source address for the first of these (ip:port) that has a route. Entries that are not IP
// literals are skipped.
[[nodiscard]] std::optional<std::string> host_towards(const std::vector<std::string>& addresses);
// The source address of the default route, else of the first non-loopback interface. Prefers IPv6.
[[nodiscard]] std::optional<std::string> usual_host(bool v6_too);
[[nodiscard]] bool is_loopback_host(const std::string& host);

}  // namespace ringside::control

// Maintains the address that this member advertises. If `advertise` is not set and listen.peer is a wildcard,
// ringside chooses one of this machine's addresses. It chooses again when there is a better candidate or the
// current one has failed:
//
// - Before this member has joined, the seeds list it under another local address, or the route to the seeds
//   starts at another local address.
// - While this member is alone, a joining peer connects to another local address.
// - This machine no longer has the address, for example because a DHCP lease expired or a container changed
//   networks.
// - The other members cannot connect to the address, but some of them are connected to another local address.
//
// A configured address is never changed. If this machine loses it, an error is logged. The check runs once a
// second, on the control thread.
#pragma once

#include <boost/asio/io_context.hpp>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "daemon/base/address.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/result.hpp"
#include "daemon/net/timers.hpp"

namespace ringside::control {

// Chooses the advertised address: what peers dial, and the key of this node in every member list. This is the
// initial choice; AddressKeeper changes it while the daemon runs.
// `configured` is the option `advertise`; if it is empty, `listening` is used. A wildcard is replaced by the
// local IP that leads to the seeds, or else by that of the default route or of any non-loopback interface.
// The result is always ip:port, because peers would take a host name and its IP address for two different
// members. The error is one sentence with the remedy.
[[nodiscard]] Result<Address, std::string> advertised_address(const std::string& configured,
                                                              const Address& listening,
                                                              const std::vector<std::string>& seeds);

// Returns the IP addresses of this machine's active interfaces that others could dial, including loopback
// addresses.
[[nodiscard]] std::vector<std::string> own_hosts();
// Returns the local IP from which the kernel reaches the first routable item of `addresses` (ip:port).
// Items that are not IP literals are skipped.
[[nodiscard]] std::optional<std::string> host_towards(const std::vector<std::string>& addresses);
class AddressKeeper {
 public:
  struct Network {
    std::function<std::vector<std::string>()> members;       // other members' ip:port, for route lookups
    std::function<std::vector<std::string>()> connected_at;  // local IPs that members are connected to
    std::function<void(const std::string& address)> move;    // sets this node's new ip:port
    std::function<std::vector<std::string>()> own_hosts;     // control::own_hosts; replaced in tests
  };
  // `now` is the current address. `is_auto_chosen` is true if ringside chose it; a configured address never
  // changes.
  AddressKeeper(boost::asio::io_context&, Address now, bool is_auto_chosen, Network);

  void start() { timer_.after(limits::own_address_time); }
  // Reports the resolved seeds (ip:port, including this node's own). Call only before this member has joined.
  void on_seeds(const std::vector<std::string>& seeds);
  // Reports the local IP address of a connection on which a seed responded or a peer joined.
  void on_connected(const std::string& host);
  // Reports whether the other members can connect to the current address. If not, another may be tried.
  void on_reachability_checked(bool reachable);

 private:
  void check_address();
  void try_next_address();
  void switch_to_host(const std::string& host, std::string_view why);
  // Whether `host` may replace the current address.
  [[nodiscard]] bool is_better(const std::string& host) const;

  Address current_;
  bool is_auto_chosen_;
  Network network_;
  net::Timers timers_;
  net::Timer timer_{timers_, [this] { check_address(); }};
  bool named_by_seeds_ = false;    // the current address is in join.seeds, so on_connected() keeps it
  bool host_had_address_ = false;  // this machine had the advertised address at the last check
  bool unreachable_ = false;
  Instant changed_at_{};
  std::set<std::string> tried_;  // addresses tried since other members last reached this node
};

}  // namespace ringside::control

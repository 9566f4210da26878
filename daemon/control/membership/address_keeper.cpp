// Chooses the address that this member advertises to its peers, and replaces it if it stops working.
#include "daemon/control/membership/address_keeper.hpp"

#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <netinet/in.h>

#include <algorithm>
#include <array>
#include <boost/asio/ip/udp.hpp>
#include <memory>
#include <utility>

#include "daemon/base/network.hpp"
#include "daemon/net/resolve.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::control {
namespace {

using obs::Level;
namespace ip = boost::asio::ip;

constexpr const char* remedy = "; set advertise (--advertise) to the ip:port that the other hosts can reach";

// Returns the local address for packets to `there`. A UDP connect sends nothing, but selects that address.
std::optional<ip::address> source_ip_towards(const ip::address& there) {
  boost::asio::io_context io;
  boost::system::error_code error;
  ip::udp::socket socket(io);
  socket.connect(ip::udp::endpoint(there, 9), error);
  if (error) return std::nullopt;
  const auto here = socket.local_endpoint(error);
  if (error || here.address().is_unspecified()) return std::nullopt;
  return here.address();
}

bool is_v6(const std::string& host) {
  return host.find(':') != std::string::npos;
}

bool is_loopback_host(const std::string& host) {
  return Address{host, 1, {}}.is_loopback();
}

// Returns this machine's IP on the default route, or else a non-loopback IP. Prefers IPv6 if `allow_ipv6` is
// set.
std::optional<std::string> default_route_host(bool allow_ipv6) {
  // Any external address selects the default route. These are reserved example addresses; nothing is sent.
  std::vector<std::string> outside{"192.0.2.1:9"};
  if (allow_ipv6) outside.insert(outside.begin(), "[2001:db8::1]:9");
  if (auto here = host_towards(outside)) return here;
  const auto hosts = own_hosts();
  for (const bool v6 : {true, false})
    for (const std::string& host : hosts)
      if ((allow_ipv6 || !v6) && is_v6(host) == v6 && !is_loopback_host(host)) return host;
  return std::nullopt;
}

std::optional<std::string> choose_own_host(bool allow_ipv6, std::vector<std::string> seeds) {
  std::erase_if(seeds, [allow_ipv6](const std::string& seed) {
    const auto parsed = parse_address(seed, 1);
    return !parsed || (!allow_ipv6 && is_v6(parsed->host));
  });
  if (auto here = host_towards(seeds)) return here;
  return default_route_host(allow_ipv6);
}

std::optional<std::string> resolve_to_ip(const std::string& host) {
  const auto found = net::find_addresses({host, 0, {}}, limits::seed_look_up_time);  // IPv4 ones first
  return found.empty() ? std::nullopt : std::optional(found.front().host);
}

bool contains_host(const std::vector<std::string>& hosts, const std::string& host) {
  return std::ranges::find(hosts, host) != hosts.end();
}

}  // namespace

std::vector<std::string> own_hosts() {
  ifaddrs* list = nullptr;
  if (::getifaddrs(&list) != 0) return {};
  const std::unique_ptr<ifaddrs, decltype(&::freeifaddrs)> guard(list, &::freeifaddrs);
  std::vector<std::string> hosts;
  for (const ifaddrs* i = list; i != nullptr; i = i->ifa_next) {
    if (i->ifa_addr == nullptr || (i->ifa_flags & IFF_UP) == 0) continue;
    const int family = i->ifa_addr->sa_family;
    if (family != AF_INET && family != AF_INET6) continue;
    const auto size = static_cast<socklen_t>(family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6));
    std::array<char, NI_MAXHOST> host{};
    if (::getnameinfo(i->ifa_addr, size, host.data(), host.size(), nullptr, 0, NI_NUMERICHOST) != 0) continue;
    if (is_plain_unicast(host.data())) hosts.emplace_back(host.data());
  }
  return hosts;
}

std::optional<std::string> host_towards(const std::vector<std::string>& addresses) {
  for (const auto& address : addresses) {
    const auto parsed = parse_address(address, 1);
    boost::system::error_code error;
    const auto there = parsed ? ip::make_address(parsed->host, error) : ip::address();
    if (!parsed || error) continue;
    if (const auto here = source_ip_towards(there)) return here->to_string();
  }
  return std::nullopt;
}

Result<Address, std::string> advertised_address(const std::string& configured, const Address& listening,
                                                const std::vector<std::string>& seeds) {
  Address wanted = listening;
  if (!configured.empty()) {
    auto parsed = parse_address(configured, listening.port);
    if (!parsed) return "cannot advertise '" + configured + "': " + parsed.error() + remedy;
    wanted = std::move(*parsed);
    if (wanted.is_unix() || wanted.is_wildcard())
      return "cannot advertise '" + configured + "': other members cannot connect to that address" + remedy;
  }
  const auto found =
      wanted.is_wildcard() ? choose_own_host(wanted.host == "::", seeds) : resolve_to_ip(wanted.host);
  if (!found && wanted.is_wildcard())
    return "no address to advertise: this host has no interface but loopback" + std::string(remedy);
  if (!found) return "cannot advertise '" + wanted.host + "': the name has no address" + remedy;
  Address address{*found, wanted.port, {}};
  if (!is_plain_unicast(address.host))
    return "cannot advertise '" + address.host +
           "': it is not a single host's address that others can connect to" + remedy;
  return address;
}

AddressKeeper::AddressKeeper(boost::asio::io_context& io, Address now, bool is_auto_chosen, Network network)
    : current_(std::move(now)), is_auto_chosen_(is_auto_chosen), network_(std::move(network)), timers_(io) {
  host_had_address_ = contains_host(network_.own_hosts(), current_.host);
}

void AddressKeeper::check_address() {
  start();
  const auto hosts = network_.own_hosts();
  if (hosts.empty()) return;  // getifaddrs() failed, for example because no descriptor was free
  const bool gone = host_had_address_ && !contains_host(hosts, current_.host);
  if (gone && is_auto_chosen_) {
    auto other = host_towards(network_.members());
    if (!other) other = default_route_host(is_v6(current_.host));
    if (other && contains_host(hosts, *other))
      switch_to_host(*other, "this host no longer has the previous address");
    return;
  }
  if (gone)
    obs::log(
        Level::error, "address_lost",
        {{"address", current_.to_string()},
         {"cause", "this host no longer has the address"},
         {"meaning", "other members cannot connect to this one"},
         {"remedy",
          "listen on all addresses (listen.peer: 0.0.0.0:7601) and do not set advertise: the new address is "
          "then used automatically"}});
  host_had_address_ = contains_host(hosts, current_.host);
  if (unreachable_ && Clock::now() - changed_at_ >= limits::own_address_trial) try_next_address();
}

// Whether `host` may replace the current address. Loopback never replaces a non-loopback address: only local
// peers can reach loopback, and they can reach the current address as well.
bool AddressKeeper::is_better(const std::string& host) const {
  return !host.empty() && host != current_.host &&
         (!is_loopback_host(host) || is_loopback_host(current_.host));
}

void AddressKeeper::on_seeds(const std::vector<std::string>& seeds) {
  if (!is_auto_chosen_ || named_by_seeds_) return;
  const auto hosts = network_.own_hosts();
  std::vector<std::string> others;
  for (const std::string& seed : seeds) {
    const auto parsed = parse_address(seed, current_.port);
    if (!parsed) continue;
    const bool ours = parsed->port == current_.port && contains_host(hosts, parsed->host);
    if (!ours) {
      others.push_back(seed);
    } else if (parsed->host == current_.host || is_better(parsed->host)) {
      named_by_seeds_ = true;
      return switch_to_host(parsed->host, "it is in join.seeds");
    }
  }
  const auto host = host_towards(others);
  if (host && contains_host(hosts, *host) && is_better(*host))
    switch_to_host(*host, "the route to the seeds starts there");
}

void AddressKeeper::on_connected(const std::string& host) {
  if (is_auto_chosen_ && !named_by_seeds_ && is_better(host) && contains_host(network_.own_hosts(), host))
    switch_to_host(host, "another member is connected to it");
}

void AddressKeeper::on_reachability_checked(bool reachable) {
  unreachable_ = !reachable;
  if (reachable)
    tried_.clear();
  else
    try_next_address();
}

void AddressKeeper::try_next_address() {
  if (!is_auto_chosen_) return;
  tried_.insert(current_.host);
  const auto hosts = network_.own_hosts();
  auto candidates = network_.connected_at();
  if (auto towards = host_towards(network_.members())) candidates.push_back(std::move(*towards));
  for (const std::string& host : candidates)
    if (contains_host(hosts, host) && is_better(host) && !tried_.contains(host))
      return switch_to_host(host, "other members cannot connect to the previous address");
  tried_.clear();  // all candidates were tried: allow them again, because the network may change
}

void AddressKeeper::switch_to_host(const std::string& host, std::string_view why) {
  if (host == current_.host) return;
  const std::string before = current_.to_string();
  current_.host = host;
  host_had_address_ = true;
  changed_at_ = Clock::now();
  obs::log(Level::info, "address_changed",
           {{"address", current_.to_string()}, {"before", before}, {"reason", why}});
  network_.move(current_.to_string());
}

}  // namespace ringside::control

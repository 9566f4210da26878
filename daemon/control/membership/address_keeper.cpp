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
std::optional<ip::address> source_towards(const ip::address& there) {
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

// Returns this machine's IP on the default route, or else a non-loopback IP. Prefers IPv6 if `v6_too` is set.
std::optional<std::string> usual_host(bool v6_too) {
  // Any external address selects the default route. These are reserved example addresses; nothing is sent.
  std::vector<std::string> outside{"192.0.2.1:9"};
  if (v6_too) outside.insert(outside.begin(), "[2001:db8::1]:9");
  if (auto here = host_towards(outside)) return here;
  const auto hosts = own_hosts();
  for (const bool v6 : {true, false})
    for (const std::string& host : hosts)
      if ((v6_too || !v6) && is_v6(host) == v6 && !is_loopback_host(host)) return host;
  return std::nullopt;
}

std::optional<std::string> own_host(bool v6_too, std::vector<std::string> seeds) {
  std::erase_if(seeds, [v6_too](const std::string& seed) {
    const auto parsed = parse_address(seed, 1);
    return !parsed || (!v6_too && is_v6(parsed->host));
  });
  if (auto here = host_towards(seeds)) return here;
  return usual_host(v6_too);
}

std::optional<std::string> as_ip(const std::string& host) {
  const auto found = net::find_addresses({host, 0, {}}, limits::seed_look_up_time);  // IPv4 ones first
  return found.empty() ? std::nullopt : std::optional(found.front().host);
}

bool has(const std::vector<std::string>& hosts, const std::string& host) {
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
    if (const auto here = source_towards(there)) return here->to_string();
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
  const auto found = wanted.is_wildcard() ? own_host(wanted.host == "::", seeds) : as_ip(wanted.host);
  if (!found && wanted.is_wildcard())
    return "no address to advertise: this host has no interface but loopback" + std::string(remedy);
  if (!found) return "cannot advertise '" + wanted.host + "': the name has no address" + remedy;
  Address address{*found, wanted.port, {}};
  if (!is_plain_unicast(address.host))
    return "cannot advertise '" + address.host +
           "': it is not a single host's address that others can connect to" + remedy;
  return address;
}

AddressKeeper::AddressKeeper(boost::asio::io_context& io, Address now, bool chosen, Network network)
    : now_(std::move(now)), chosen_(chosen), network_(std::move(network)), timers_(io) {
  had_it_ = has(network_.own_hosts(), now_.host);
}

void AddressKeeper::check() {
  start();
  const auto hosts = network_.own_hosts();
  if (hosts.empty()) return;  // getifaddrs() failed, for example because no descriptor was free
  const bool gone = had_it_ && !has(hosts, now_.host);
  if (gone && chosen_) {
    auto other = host_towards(network_.members());
    if (!other) other = usual_host(is_v6(now_.host));
    if (other && has(hosts, *other)) take(*other, "this host no longer has the previous address");
    return;
  }
  if (gone)
    obs::log(
        Level::error, "address_lost",
        {{"address", now_.to_string()},
         {"cause", "this host no longer has the address"},
         {"meaning", "other members cannot connect to this one"},
         {"remedy",
          "listen on all addresses (listen.peer: 0.0.0.0:7601) and do not set advertise: the new address is "
          "then used automatically"}});
  had_it_ = has(hosts, now_.host);
  if (unreachable_ && Clock::now() - moved_ >= limits::own_address_trial) try_next();
}

// Whether `host` may replace the current address. Loopback never replaces a non-loopback address: only local
// peers can reach loopback, and they can reach the current address as well.
bool AddressKeeper::is_better(const std::string& host) const {
  return !host.empty() && host != now_.host && (!is_loopback_host(host) || is_loopback_host(now_.host));
}

void AddressKeeper::on_seeds(const std::vector<std::string>& seeds) {
  if (!chosen_ || named_by_seeds_) return;
  const auto hosts = network_.own_hosts();
  std::vector<std::string> others;
  for (const std::string& seed : seeds) {
    const auto parsed = parse_address(seed, now_.port);
    if (!parsed) continue;
    const bool ours = parsed->port == now_.port && has(hosts, parsed->host);
    if (!ours) {
      others.push_back(seed);
    } else if (parsed->host == now_.host || is_better(parsed->host)) {
      named_by_seeds_ = true;
      return take(parsed->host, "it is in join.seeds");
    }
  }
  const auto host = host_towards(others);
  if (host && has(hosts, *host) && is_better(*host)) take(*host, "the route to the seeds starts there");
}

void AddressKeeper::on_connected(const std::string& host) {
  if (chosen_ && !named_by_seeds_ && is_better(host) && has(network_.own_hosts(), host))
    take(host, "another member is connected to it");
}

void AddressKeeper::on_judged(bool reachable) {
  unreachable_ = !reachable;
  if (reachable)
    tried_.clear();
  else
    try_next();
}

void AddressKeeper::try_next() {
  if (!chosen_) return;
  tried_.insert(now_.host);
  const auto hosts = network_.own_hosts();
  auto candidates = network_.connected_at();
  if (auto towards = host_towards(network_.members())) candidates.push_back(std::move(*towards));
  for (const std::string& host : candidates)
    if (has(hosts, host) && is_better(host) && !tried_.contains(host))
      return take(host, "other members cannot connect to the previous address");
  tried_.clear();  // all candidates were tried: allow them again, because the network may change
}

void AddressKeeper::take(const std::string& host, std::string_view why) {
  if (host == now_.host) return;
  const std::string before = now_.to_string();
  now_.host = host;
  had_it_ = true;
  moved_ = Clock::now();
  obs::log(Level::info, "address_changed",
           {{"address", now_.to_string()}, {"before", before}, {"reason", why}});
  network_.move(now_.to_string());
}

}  // namespace ringside::control

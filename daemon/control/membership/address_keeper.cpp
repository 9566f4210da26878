// See address_keeper.hpp.
#include "daemon/control/membership/address_keeper.hpp"

#include <algorithm>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/control/membership/advertise.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::control {
namespace {

using obs::Level;

bool has(const std::vector<std::string>& hosts, const std::string& host) {
  return std::ranges::find(hosts, host) != hosts.end();
}

}  // namespace

AddressKeeper::AddressKeeper(boost::asio::io_context& io, Address now, bool chosen, Network network)
    : now_(std::move(now)), chosen_(chosen), network_(std::move(network)), timer_(io) {
  had_it_ = has(network_.own_hosts(), now_.host);
}

void AddressKeeper::start() {
  timer_.expires_after(limits::own_address_time);
  timer_.async_wait([this](boost::system::error_code aborted) {
    if (aborted) return;
    look();
    start();
  });
}

void AddressKeeper::look() {
  const auto hosts = network_.own_hosts();
  if (hosts.empty()) return;  // the list cannot be read, for example without a free descriptor
  const bool gone = had_it_ && !has(hosts, now_.host);
  if (gone && chosen_) {
    auto other = host_towards(network_.members());
    if (!other) other = usual_host(now_.host.find(':') != std::string::npos);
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

// Loopback is reachable only from this machine, which can reach every other local address as well.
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
      take(parsed->host, "it is in join.seeds");
      return;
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
    if (has(hosts, host) && is_better(host) && !tried_.contains(host)) {
      take(host, "other members cannot connect to the previous address");
      return;
    }
  tried_.clear();  // all were tried: start over, since networks change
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

#include "daemon/net/host_watch.hpp"

#include <algorithm>
#include <utility>

#include "daemon/base/limits.hpp"

namespace ringside::net {

HostWatch::HostWatch(boost::asio::io_context& io, Timers& timers, std::function<void()> changed)
    : on_change_(std::move(changed)),
      resolver_(io, limits::host_look_up_time),
      timer_(timers, [this] { look_up(); }) {}

void HostWatch::follow(const Address& host) {
  host_ = host;
  host_.tls = false;
  timer_.cancel();
  is_resolving_ = false;
  name_missing_since_ = never;
  trouble_.clear();
  addresses_.clear();
  if (!host.is_unix() && host.host.empty()) return;
  addresses_ = known_addresses(host);
  if (!addresses_.empty()) return;
  trouble_ = "the name " + host.host + " has not been looked up yet";
  look_up();
}

void HostWatch::refresh_soon() {
  if (is_resolving_ || host_.host.empty() || !known_addresses(host_).empty()) return;
  timer_.at(std::max(Clock::now(), looked_up_at_ + limits::host_retry_time));
}

void HostWatch::look_up() {
  is_resolving_ = true;
  resolver_.resolve({host_.to_string()}, [this, host = host_](const Resolved& resolved) {
    if (host == host_) on_resolved(resolved);
  });
}

void HostWatch::on_resolved(const Resolved& resolved) {
  is_resolving_ = false;
  looked_up_at_ = Clock::now();
  if (!resolved.addresses.empty()) {
    timer_.after(limits::host_refresh_time);
    name_missing_since_ = never;
    trouble_.clear();
    return replace_addresses(resolved.addresses);
  }
  timer_.after(limits::host_retry_time);
  const auto& failure = resolved.failures.front();
  trouble_ = failure.cause;
  if (!failure.no_such_name) return;
  name_missing_since_ = std::min(name_missing_since_, looked_up_at_);
  if (!addresses_.empty() && looked_up_at_ - name_missing_since_ >= limits::host_gone_time)
    replace_addresses({});
}

// Replaces the cached addresses with `found`. Addresses that were already known stay in front, in their
// previous order.
void HostWatch::replace_addresses(const std::vector<std::string>& found) {
  std::vector<Address> fresh;
  for (const std::string& text : found) fresh.push_back(*parse_address(text));
  std::vector<Address> merged;
  for (const auto* list : {&addresses_, &fresh})
    for (const Address& address : *list)
      if (std::ranges::count(fresh, address) > 0 && std::ranges::count(merged, address) == 0)
        merged.push_back(address);
  if (std::exchange(addresses_, merged) != merged) on_change_();
}

bool HostWatch::put_first(const Address& address) {
  const auto found = std::ranges::find(addresses_, address);
  if (found == addresses_.end() || found == addresses_.begin()) return false;
  std::rotate(addresses_.begin(), found, found + 1);
  return true;
}

void HostWatch::put_last(const Address& address) {
  const auto found = std::ranges::find(addresses_, address);
  if (found != addresses_.end()) std::rotate(found, found + 1, addresses_.end());
}

}  // namespace ringside::net

// Injected faults between this node and other members, for tests (PUT /v1/faults/{peer}, only with --dev).
// Immutable: the control thread creates it, and all senders read it.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/base/limits.hpp"
#include "daemon/base/time.hpp"

namespace ringside {

struct Fault {
  bool drop = false;  // requests and gossip to the member are dropped
  Millis delay{};     // delay added to requests and gossip; ignored with `drop`
  friend bool operator==(const Fault&, const Fault&) = default;
};

// Returns the time at which a delayed attempt continues or a dropped attempt fails. The failure comes after
// limits::peer_connect_time, as if the connection had timed out.
[[nodiscard]] inline Instant fault_ends_at(const Fault& fault, Instant now) noexcept {
  return now + (fault.drop ? Duration(limits::peer_connect_time) : Duration(fault.delay));
}

struct Faults {
  std::map<std::string, Fault, std::less<>> by_address;  // faults towards individual members
  std::optional<Fault> others;                           // applies to members not in by_address

  [[nodiscard]] bool empty() const noexcept { return by_address.empty() && !others; }
  // The fault towards the member at that address, or null.
  [[nodiscard]] const Fault* of(std::string_view address) const noexcept {
    const auto found = by_address.find(address);
    if (found != by_address.end()) return &found->second;
    return others ? &*others : nullptr;
  }
};
using FaultsPtr = std::shared_ptr<const Faults>;  // null: none

}  // namespace ringside

// A range of IP addresses, written in the configuration as 10.0.0.0/8, 2001:db8::/32, or a single address.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "daemon/base/result.hpp"

namespace ringside {

class Network {
 public:
  // Parses a range; the error is one sentence. Bits after the prefix must be 0: 10.0.0.1/8 is likely a typo.
  [[nodiscard]] static Result<Network, std::string> parse(std::string_view text);
  // Whether the range contains `address`, which is numeric, without brackets and port. False if it is
  // invalid. No IPv6 range contains an IPv4 address. ::ffff:10.0.0.1 counts as an IPv4 address.
  [[nodiscard]] bool contains(const std::string& address) const noexcept;

  // Returns the part of a numeric address that identifies a client, as raw bytes. That is all of an IPv4 address, but only
  // the first 64 bits of an IPv6 address, because a host can choose the rest (RFC 8981). Empty if it is invalid.
  [[nodiscard]] static std::string client_prefix(const std::string& address);

 private:
  struct Bits {
    std::array<std::uint8_t, 16> bytes{};
    int size = 0;                                        // in bits: 32 or 128; 0: no address
    [[nodiscard]] Bits first(int count) const noexcept;  // keeps the first `count` bits, clears the rest
    friend bool operator==(const Bits&, const Bits&) = default;
  };
  static Bits bits_of(const std::string& address) noexcept;
  Bits base_;
  int prefix_ = 0;
};

// Whether others can dial this IP address. It must be in canonical form, unlike 127.1 or ::ffff:10.0.0.1.
// Wildcard, multicast and link-local addresses are refused.
[[nodiscard]] bool is_plain_unicast(const std::string& address) noexcept;

}  // namespace ringside

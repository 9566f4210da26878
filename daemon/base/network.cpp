#include "daemon/base/network.hpp"

#include <arpa/inet.h>

#include <algorithm>

#include "daemon/base/text.hpp"

namespace ringside {

Network::Bits Network::Bits::first(int count) const noexcept {
  Bits kept = *this;
  for (std::uint8_t& byte : kept.bytes) {
    byte &= static_cast<std::uint8_t>(0xff00 >> std::clamp(count, 0, 8));
    count -= 8;
  }
  return kept;
}

Network::Bits Network::bits_of(const std::string& address) noexcept {
  Bits bits;
  if (::inet_pton(AF_INET, address.c_str(), bits.bytes.data()) == 1) {
    bits.size = 32;
  } else if (::inet_pton(AF_INET6, address.c_str(), bits.bytes.data()) == 1) {
    bits.size = 128;
    constexpr std::array<std::uint8_t, 12> mapped{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff};
    if (std::equal(mapped.begin(), mapped.end(), bits.bytes.begin())) {
      std::copy(bits.bytes.begin() + 12, bits.bytes.end(), bits.bytes.begin());
      std::fill(bits.bytes.begin() + 4, bits.bytes.end(), std::uint8_t{0});
      bits.size = 32;
    }
  }
  return bits;
}

Result<Network, std::string> Network::parse(std::string_view text) {
  const auto slash = text.find('/');
  Network network;
  network.base_ = bits_of(std::string(text.substr(0, slash)));
  if (network.base_.size == 0)
    return quote(text) + " is not a network, e.g. 10.0.0.0/8, 2001:db8::/32 or a single address";
  network.prefix_ = network.base_.size;
  if (slash == std::string_view::npos) return network;
  const auto prefix = parse_integer(text.substr(slash + 1));
  if (!prefix || *prefix < 0 || *prefix > network.base_.size)
    return quote(text) + " needs a prefix of 0 to " + std::to_string(network.base_.size) +
           " bits after the slash";
  network.prefix_ = static_cast<int>(*prefix);
  if (network.base_.first(network.prefix_) != network.base_)
    return quote(text) + " has bits set beyond its prefix of " + std::to_string(network.prefix_);
  return network;
}

bool Network::contains(const std::string& address) const noexcept {
  return base_.size != 0 && bits_of(address).first(prefix_) == base_;
}

std::string Network::client_prefix(const std::string& address) {
  const Bits bits = bits_of(address);
  return {bits.bytes.begin(), bits.bytes.begin() + std::min(bits.size, 64) / 8};
}

bool is_plain_unicast(const std::string& address) noexcept {
  std::array<std::uint8_t, 16> bytes{};
  std::array<char, INET6_ADDRSTRLEN> text{};
  const bool v4 = ::inet_pton(AF_INET, address.c_str(), bytes.data()) == 1;
  if (!v4 && ::inet_pton(AF_INET6, address.c_str(), bytes.data()) != 1) return false;
  ::inet_ntop(v4 ? AF_INET : AF_INET6, bytes.data(), text.data(), text.size());
  if (address != text.data()) return false;
  if (v4) return bytes[0] != 0 && bytes[0] < 224 && !(bytes[0] == 169 && bytes[1] == 254);
  const bool link_local = bytes[0] == 0xfe && (bytes[1] & 0xc0) == 0x80;
  return bytes[0] != 0xff && !link_local && address != "::" && !address.starts_with("::ffff:");
}

}  // namespace ringside

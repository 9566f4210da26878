#include "daemon/net/tchannel_handshake.hpp"

#include "daemon/base/address.hpp"
#include "daemon/base/text.hpp"

namespace ringside::net {
namespace {

constexpr std::uint16_t oldest_version = 2;
constexpr std::string_view protocol_header = "ringside_protocol";
constexpr std::string_view hop_header = "ringside_hop";
constexpr std::string_view cluster_header = "ringside_cluster";
constexpr std::string_view app_header = "ringside_app";
constexpr std::string_view member_header = "ringside_member";
constexpr std::string_view instance_header = "ringside_instance";
constexpr int hops_max = 8;  // the highest value that forward.max_hops allows

// Returns `host_port` if it can be dialled, else an empty string. Peers that do not listen say 0.0.0.0:0.
std::string dialable_or_empty(std::string_view host_port) {
  const auto address = parse_address(host_port);
  if (!address || address->is_unix() || address->port == 0 || address->is_wildcard()) return {};
  return std::string(host_port);
}

}  // namespace

std::string text_of(const wire::WireError& error) {
  return std::string(wire::describe(error.code)) + " at byte " + std::to_string(error.offset);
}

bool init_too_large(std::string_view bytes) noexcept {
  const auto byte = [&](std::size_t i) { return std::size_t{static_cast<unsigned char>(bytes[i])}; };
  return bytes.size() >= 2 && (byte(0) << 8 | byte(1)) > tchannel::init_bytes_max;
}

tchannel::Init make_init(const TchannelSelf& self) {
  tchannel::Init init;
  init.headers = {{"host_port", self.host_port},      {"process_name", self.process_name},
                  {"tchannel_language", "cpp"},       {"tchannel_language_version", "20"},
                  {"tchannel_version", self.version}, {"ringside_version", self.version}};
  init.headers.emplace_back(protocol_header, member_protocol);
  if (self.hop > 0) init.headers.emplace_back(hop_header, std::to_string(self.hop));
  if (!self.cluster.cluster.empty()) init.headers.emplace_back(cluster_header, self.cluster.cluster);
  if (!self.cluster.app.empty()) init.headers.emplace_back(app_header, self.cluster.app);
  if (!self.cluster.member.empty()) init.headers.emplace_back(member_header, self.cluster.member);
  if (!self.instance.empty()) init.headers.emplace_back(instance_header, self.instance);
  return init;
}

Result<TchannelIdentity, std::string> validate_init(std::span<const std::uint8_t> payload) {
  const auto init = tchannel::parse_init(payload);
  if (!init) return "malformed init: " + text_of(init.error());
  if (init->version < oldest_version)
    return "unsupported protocol version " + std::to_string(init->version) + ", expected 2";
  const auto header = [&](std::string_view name) { return std::string(tchannel::find(init->headers, name)); };
  if (header("host_port").empty()) return std::string("header host_port is required");
  TchannelIdentity identity;
  identity.host_port = dialable_or_empty(header("host_port"));
  identity.process_name = header("process_name");
  identity.language = header("tchannel_language");
  identity.ringside_version = header("ringside_version");
  identity.has_other_protocol =
      !identity.ringside_version.empty() && header(protocol_header) != member_protocol;
  identity.cluster = {header(cluster_header), header(app_header), header(member_header)};
  identity.instance = header(instance_header);
  if (const auto hop = header(hop_header); !hop.empty()) {
    const auto number = parse_integer(hop);
    if (!number || *number < 1 || *number > hops_max)
      return "header " + std::string(hop_header) + " is not a number from 1 to " + std::to_string(hops_max);
    identity.hop = static_cast<int>(*number);
  }
  return identity;
}

}  // namespace ringside::net

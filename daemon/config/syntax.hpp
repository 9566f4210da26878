// Validators for single values: names, labels, addresses, seeds. Each returns the error in one sentence, or
// an empty string. clashes.cpp checks combinations of options.
#pragma once

#include <cstdint>
#include <string>

namespace ringside::config {

inline constexpr std::uint16_t peer_port = 7601;  // default port of seeds

std::string check_cluster(const std::string&);
std::string check_name(const std::string&);
std::string check_label(const std::string& key_equals_value);
std::string check_listen_http(const std::string&);
std::string check_listen_tchannel(const std::string&);
std::string check_listen_peer(const std::string&);
std::string check_advertise(const std::string&);
std::string check_app_address(const std::string&);
std::string check_path(const std::string&);
std::string check_other_app(const std::string& name_equals_address);
std::string check_seed(const std::string&);
std::string check_host_name(const std::string&);
std::string check_api_host(const std::string&);
std::string check_origin(const std::string&);
std::string check_app_origin(const std::string&);
std::string check_origin_pattern(const std::string&);  // an origin, one with a wildcard subdomain, or *
std::string check_network(const std::string&);
std::string check_cidr(const std::string&);
std::string check_statsd_address(const std::string&);
std::string check_statsd_prefix(const std::string&);
std::string check_store(const std::string&);

}  // namespace ringside::config

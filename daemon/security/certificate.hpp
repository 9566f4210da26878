// Creates certificates for security.tls.mode: certs and listen.tls (`ringside cert`): an authority, and
// member certificates with node.name as DNS name. X.509 v3, ECDSA on P-256, PEM.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "daemon/base/result.hpp"

namespace ringside::security {

struct Identity {
  std::string certificate, key;  // PEM
};
[[nodiscard]] Identity make_authority(const std::string& name, int days);
// Creates a member's certificate and key. Returns a one-sentence error if `authority` is invalid.
[[nodiscard]] Result<Identity, std::string> make_member(const Identity& authority, const std::string& name,
                                                        int days);

// When the first certificate of a PEM text expires, in seconds since 1970; nullopt: no certificate was found.
[[nodiscard]] std::optional<std::int64_t> end_of_certificate(const std::string& pem);

}  // namespace ringside::security

// FarmHash Fingerprint32: the hash of Ringpop's ring and checksums, the same on every platform. No other code
// calls libfarmhash. Never use the library's Hash32: in Debian's build it differs from Fingerprint32.
#pragma once

#include <cstdint>
#include <string_view>

namespace ringside::ring {

[[nodiscard]] std::uint32_t fingerprint32(std::string_view bytes) noexcept;

}  // namespace ringside::ring

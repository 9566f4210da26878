// Helpers for secrets: reading their files after a check of the permissions, random bytes, digests, and
// comparison in constant time. Thread-safe.
#pragma once

#include <sys/types.h>

#include <array>
#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/base/result.hpp"

struct evp_md_ctx_st;

namespace ringside::security {

// Reads a secret file of at most limits::secret_file_bytes. A file that other users can read or change is
// refused. A pipe works too (/dev/fd/3, a shell's <(...)): it is read to its end, for at most
// limits::secret_pipe_time. The error is one sentence with the file, the cause and the remedy.
struct SecretText {
  std::string text;
};
[[nodiscard]] Result<SecretText, std::string> read_secret_file(const std::string& path);

// Like read_secret_file(), without the line end that editors add. An empty file is an error.
[[nodiscard]] Result<SecretText, std::string> read_password_file(const std::string& path);

// Like read_secret_file(), for a file that is not secret: its permissions do not matter.
[[nodiscard]] Result<SecretText, std::string> read_public_file(const std::string& path);

// Returns an error message if this mode is unsafe for a secret file, else an empty string. On a read-only
// mount the platform sets the mode (Compose and Kubernetes: 0444, 0644) and nobody can change it, so any mode
// is accepted (decisions/0041).
[[nodiscard]] std::string mode_fault(mode_t mode, bool read_only_mount, const std::string& path);

// Returns the lines as views into `text`, without surrounding blanks and numbered from 1. Empty lines and
// those that start with # are left out.
[[nodiscard]] std::vector<std::pair<std::size_t, std::string_view>> secret_lines(std::string_view text);

using Digest = std::array<unsigned char, 32>;
[[nodiscard]] Digest sha256(std::string_view bytes);
[[nodiscard]] std::string sha1(std::string_view bytes);  // only where a protocol demands it
[[nodiscard]] Digest hmac_sha256(std::string_view secret, std::string_view bytes);  // RFC 2104
[[nodiscard]] bool equal(const Digest&, const Digest&) noexcept;                    // in constant time
[[nodiscard]] std::string hex(std::span<const unsigned char>);

// Incremental SHA-256 (FIPS 180-4). For one thread. Aborts the process if OpenSSL has no memory.
class Sha256 {
 public:
  Sha256();
  void add(std::string_view bytes);
  [[nodiscard]] Digest digest(std::string_view rest) const;  // hashes the bytes added so far, then `rest`

 private:
  using State = std::unique_ptr<evp_md_ctx_st, void (*)(evp_md_ctx_st*)>;
  State state_;
};

void fill_random(std::span<unsigned char>);  // from the system's generator; aborts the process if that fails
template <std::size_t size>
[[nodiscard]] std::array<unsigned char, size> random_bytes() {
  std::array<unsigned char, size> bytes;
  fill_random(bytes);
  return bytes;
}

}  // namespace ringside::security

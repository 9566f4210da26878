#include "daemon/security/secret.hpp"

#include <fcntl.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <openssl/sha.h>
#include <poll.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <cstring>

#include "daemon/base/hex.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/base/time.hpp"

namespace ringside::security {
namespace {

std::string octal_mode(mode_t mode) {
  std::string text = "0000";
  for (std::size_t i = 0; i < 3; ++i) text[3 - i] = static_cast<char>('0' + (mode >> (3 * i) & 7));
  return text;
}

std::string read_error(const std::string& path, const std::string& cause) {
  return "cannot read " + path + ": " + cause;
}

// Returns text for a "permission denied" error that names the file's owner and this process's user. The two
// often differ in a container. Returns "" if stat() fails.
std::string owner_hint(const std::string& path) {
  struct stat info{};
  if (::stat(path.c_str(), &info) != 0) return "";
  const std::string user = std::to_string(::geteuid()), owner = std::to_string(info.st_uid);
  return "; it belongs to user " + owner + " with mode " + octal_mode(info.st_mode) +
         ", and this process is user " + user + ": run ringside as user " + owner + ", or let user " + user +
         " read the file";
}

// Waits until `fd` can be read. Only a pipe can block; files are always readable.
bool wait_until_readable(int fd, Instant deadline) {
  pollfd wanted{fd, POLLIN, 0};
  for (;;) {
    const auto left = std::chrono::ceil<Millis>(deadline - Clock::now()).count();
    const int found = ::poll(&wanted, 1, static_cast<int>(std::max<std::int64_t>(left, 0)));
    if (found >= 0 || errno != EINTR) return found > 0;
  }
}

Result<SecretText, std::string> read_all(int fd, const std::string& path) {
  const Instant deadline = Clock::now() + limits::secret_pipe_time;
  std::string text(limits::secret_file_bytes + 1, '\0');
  std::size_t size = 0;
  while (size < text.size()) {
    if (!wait_until_readable(fd, deadline))
      return read_error(path,
                        "its other end was not closed within " + print_duration(limits::secret_pipe_time));
    const auto count = ::read(fd, text.data() + size, text.size() - size);
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) return read_error(path, std::strerror(errno));
    if (count == 0) break;
    size += static_cast<std::size_t>(count);
  }
  if (size > limits::secret_file_bytes)
    return path + " has more than " + std::to_string(limits::secret_file_bytes) +
           " bytes: is it the right file?";
  text.resize(size);
  return SecretText{std::move(text)};
}

Result<SecretText, std::string> read_open_file(int fd, const std::string& path, bool secret) {
  struct stat info{};
  struct statvfs mount{};
  if (::fstat(fd, &info) != 0 || ::fstatvfs(fd, &mount) != 0) return read_error(path, std::strerror(errno));
  if (!S_ISREG(info.st_mode) && !S_ISFIFO(info.st_mode)) return read_error(path, "it is not a file");
  if (auto fault = check_secret_mode(info.st_mode, (mount.f_flag & ST_RDONLY) != 0, path);
      secret && !fault.empty())
    return fault;
  return read_all(fd, path);
}

Result<SecretText, std::string> open_and_read(const std::string& path, bool secret) {
  const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  if (fd < 0) return read_error(path, std::strerror(errno) + (errno == EACCES ? owner_hint(path) : ""));
  auto read = read_open_file(fd, path, secret);
  ::close(fd);
  return read;
}

}  // namespace

std::string check_secret_mode(mode_t mode, bool read_only_mount, const std::string& path) {
  constexpr mode_t unsafe_bits = S_IRWXO | S_IWGRP;
  if (read_only_mount || (mode & unsafe_bits) == 0) return "";
  return path + " has the mode " + octal_mode(mode) + ": others on this machine can " +
         ((mode & S_IROTH) != 0 ? "read" : "change") + " the secret; chmod 0600 " + path +
         " (0640 to share it with its group)";
}

Result<SecretText, std::string> read_secret_file(const std::string& path) {
  return open_and_read(path, true);
}

Result<SecretText, std::string> read_password_file(const std::string& path) {
  auto read = read_secret_file(path);
  if (!read) return read;
  while (read->text.ends_with('\n') || read->text.ends_with('\r')) read->text.pop_back();
  if (read->text.empty()) return path + " is empty; write the secret to it";
  return read;
}

Result<SecretText, std::string> read_public_file(const std::string& path) {
  return open_and_read(path, false);
}

std::vector<std::pair<std::size_t, std::string_view>> secret_lines(std::string_view text) {
  constexpr std::string_view blanks = " \t\r";
  std::vector<std::pair<std::size_t, std::string_view>> lines;
  for (std::size_t number = 1; !text.empty(); ++number) {
    const auto line = take_until(text, '\n');
    const auto first = line.find_first_not_of(blanks);
    if (first == std::string_view::npos || line[first] == '#') continue;
    lines.emplace_back(number, line.substr(first, line.find_last_not_of(blanks) + 1 - first));
  }
  return lines;
}

// Fetches the algorithm once. With EVP_sha256(), OpenSSL 3 would look it up for every digest, which takes
// longer than hashing a short input.
static const EVP_MD* sha256_algorithm() {
  static const EVP_MD* const algorithm = ::EVP_MD_fetch(nullptr, "SHA256", nullptr);
  return algorithm;
}

Digest sha256(std::string_view bytes) {
  Digest digest;
  if (::EVP_Digest(bytes.data(), bytes.size(), digest.data(), nullptr, sha256_algorithm(), nullptr) != 1)
    std::abort();
  return digest;
}

std::string sha1(std::string_view bytes) {
  std::array<unsigned char, 20> digest;
  if (::EVP_Digest(bytes.data(), bytes.size(), digest.data(), nullptr, ::EVP_sha1(), nullptr) != 1)
    std::abort();
  return {digest.begin(), digest.end()};
}

Sha256::Sha256() : state_(::EVP_MD_CTX_new(), ::EVP_MD_CTX_free) {
  if (!state_ || ::EVP_DigestInit_ex(state_.get(), sha256_algorithm(), nullptr) != 1) std::abort();
}

void Sha256::add(std::string_view bytes) {
  if (::EVP_DigestUpdate(state_.get(), bytes.data(), bytes.size()) != 1) std::abort();
}

Digest Sha256::digest(std::string_view rest) const {
  const State copy(::EVP_MD_CTX_new(), ::EVP_MD_CTX_free);
  Digest result;
  if (!copy || ::EVP_MD_CTX_copy_ex(copy.get(), state_.get()) != 1 ||
      ::EVP_DigestUpdate(copy.get(), rest.data(), rest.size()) != 1 ||
      ::EVP_DigestFinal_ex(copy.get(), result.data(), nullptr) != 1)
    std::abort();
  return result;
}

Digest hmac_sha256(std::string_view secret, std::string_view bytes) {
  Digest digest;
  ::HMAC(::EVP_sha256(), secret.data(), static_cast<int>(secret.size()),
         reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size(), digest.data(), nullptr);
  return digest;
}

bool equal(const Digest& left, const Digest& right) noexcept {
  return ::CRYPTO_memcmp(left.data(), right.data(), left.size()) == 0;
}

std::string hex(std::span<const unsigned char> bytes) {
  std::string text(2 * bytes.size(), '0');
  for (std::size_t i = 0; i < bytes.size(); ++i) write_hex(&text[2 * i], bytes[i], 2);
  return text;
}

void fill_random(std::span<unsigned char> bytes) {
  if (::RAND_bytes(bytes.data(), static_cast<int>(bytes.size())) != 1) std::abort();
}

}  // namespace ringside::security

#include "daemon/net/whole_file.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>

namespace ringside::net {
namespace {

std::string errno_message(const std::string& what, const std::string& path) {
  return "cannot " + what + " " + path + ": " + std::strerror(errno);
}

bool write_all(int fd, std::string_view text) {
  while (!text.empty()) {
    const auto count = ::write(fd, text.data(), text.size());
    if (count < 0 && errno != EINTR) return false;
    if (count > 0) text.remove_prefix(static_cast<std::size_t>(count));
  }
  return true;
}

// A rename is durable only after its folder has been synced.
bool flush_folder(const std::string& path) {
  const auto folder = std::filesystem::path(path).parent_path().string();
  const int fd = ::open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (fd < 0) return false;
  const bool flushed = ::fsync(fd) == 0;
  ::close(fd);
  return flushed;
}

}  // namespace

Result<void, std::string> write_file_atomically(const std::string& path, std::string_view text) {
  const std::string temporary_path = path + ".new";
  const int fd = ::open(temporary_path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
  if (fd < 0) return errno_message("write", temporary_path);
  const bool written = ::fchmod(fd, 0600) == 0 && write_all(fd, text) && ::fsync(fd) == 0;
  auto error = written ? std::string() : errno_message("write", temporary_path);
  ::close(fd);
  if (error.empty() && ::rename(temporary_path.c_str(), path.c_str()) != 0)
    error = errno_message("write", path);
  if (error.empty() && !flush_folder(path)) error = errno_message("flush the folder of", path);
  if (error.empty()) return {};
  ::unlink(temporary_path.c_str());
  return error;
}

}  // namespace ringside::net

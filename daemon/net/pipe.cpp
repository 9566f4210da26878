#include "daemon/net/pipe.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <cassert>
#include <cerrno>
#include <system_error>

namespace ringside::net {

Pipe::~Pipe() {
  if (read_fd_ < 0) return;
  ::close(read_fd_);
  ::close(write_fd_);
}

bool Pipe::open() {
  if (read_fd_ >= 0 || is_splice_unavailable_) return !is_splice_unavailable_;
  constexpr int bytes_at_once = 256 * 1024;
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC | O_NONBLOCK) != 0) return false;
  ::fcntl(ends[1], F_SETPIPE_SZ, bytes_at_once);  // the default size may hold only 16 packets
  read_fd_ = ends[0];
  write_fd_ = ends[1];
  return true;
}

ssize_t Pipe::fill(int socket, std::size_t max_bytes) {
  const auto count =
      ::splice(socket, nullptr, write_fd_, nullptr, max_bytes, SPLICE_F_MOVE | SPLICE_F_NONBLOCK);
  if (count > 0) size_ += static_cast<std::size_t>(count);
  // These errors mean that splice(2) is not available, as in some sandboxes.
  is_splice_unavailable_ =
      count < 0 && (errno == EINVAL || errno == ENOSYS || errno == EPERM || errno == EACCES);
  if (is_splice_unavailable_) errno = EINTR;
  return count;
}

ssize_t Pipe::drain(int socket, std::size_t max_bytes) {
  const auto count =
      ::splice(read_fd_, nullptr, socket, nullptr, max_bytes, SPLICE_F_MOVE | SPLICE_F_NONBLOCK);
  if (count > 0) size_ -= static_cast<std::size_t>(count);
  return count;
}

void Pipe::read(std::size_t bytes, std::string& into) {
  assert(bytes <= size_);
  std::size_t end = into.size();
  into.resize(end + bytes);
  while (end < into.size()) {
    const auto count = ::read(read_fd_, into.data() + end, into.size() - end);
    if (count < 0 && errno == EINTR) continue;
    if (count <= 0) throw std::system_error(errno, std::system_category(), "reading a pipe");
    end += static_cast<std::size_t>(count);
  }
  size_ -= bytes;
}

}  // namespace ringside::net

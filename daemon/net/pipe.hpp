// Moves bytes from one socket to another without reading them into this process. With splice(2) the kernel
// passes its memory pages along, whereas recv() and send() would each copy the bytes.
#pragma once

#include <sys/types.h>

#include <cstddef>
#include <string>

namespace ringside::net {

class Pipe {
 public:
  Pipe() = default;
  ~Pipe();
  Pipe(const Pipe&) = delete;
  Pipe& operator=(const Pipe&) = delete;

  // Creates the pipe if necessary. Returns false if no descriptors are left or the kernel refuses to splice.
  [[nodiscard]] bool open();
  [[nodiscard]] std::size_t size() const { return size_; }
  // fill() moves up to `max_bytes` bytes from a socket into the pipe, and drain() from the pipe to a socket.
  // They return what a non-blocking recv() or send() would. If the kernel refuses to splice, fill() fails
  // with EINTR so that the caller retries, and open() returns false from then on.
  ssize_t fill(int socket, std::size_t max_bytes);
  ssize_t drain(int socket, std::size_t max_bytes);
  void read(std::size_t bytes, std::string& into);  // moves `bytes` (at most size()) to the end of `into`

 private:
  int read_fd_ = -1, write_fd_ = -1;
  bool is_splice_unavailable_ = false;
  std::size_t size_ = 0;
};

}  // namespace ringside::net

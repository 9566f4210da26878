// Bytes on their way from one socket to another that this process does not read: the kernel passes its pages on,
// where recv() and send() would copy them twice (splice(2)).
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

  // False: the process has no descriptors left, or the kernel does not pass bytes on between sockets.
  [[nodiscard]] bool open();
  [[nodiscard]] std::size_t size() const { return size_; }
  // As recv() and send() of sockets that do not block, for at most `most` bytes. EINTR: open() may be false now.
  ssize_t fill(int socket, std::size_t most);
  ssize_t drain(int socket, std::size_t most);
  void read(std::size_t bytes, std::string& into);  // appends a copy; at most size()

 private:
  int out_ = -1, in_ = -1;
  bool refused_ = false;
  std::size_t size_ = 0;
};

}  // namespace ringside::net

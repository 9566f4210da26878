// Outputs for StatsD datagrams: a UDP socket, or a file with one line per datagram. Neither blocks: a
// datagram that the kernel does not accept at once is lost, and the caller counts the loss.
//
// Each datagram has one statistic, as in ringpop-go and ringpop-node. Batching would save system calls, but
// servers from before 2012 and some relays read only the first line, and there are only a few dozen
// statistics a second. Used only by the control thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/address.hpp"
#include "daemon/base/result.hpp"
#include "daemon/base/time.hpp"

namespace ringside::obs {

class StatsdSink {
 public:
  StatsdSink() = default;  // drops all datagrams until write_to_file() or send_to()
  ~StatsdSink() { close(); }
  StatsdSink(const StatsdSink&) = delete;
  StatsdSink& operator=(const StatsdSink&) = delete;

  // Appends future datagrams to a file, as "<ISO time>: <datagram>". The error says why opening failed.
  [[nodiscard]] Result<void, std::string> write_to_file(const std::string& path);
  // Sends future datagrams to `server`, a literal ip:port. This replaces the previous target.
  [[nodiscard]] Result<void, std::string> send_to(const Address& server);

  [[nodiscard]] bool take(WallTime, std::string_view datagram);  // outputs the datagram; false: it was lost

 private:
  // Writes the datagram to the file. Returns false if it was not written completely.
  [[nodiscard]] bool append(WallTime, std::string_view datagram);
  void close();

  int fd_ = -1;
  std::vector<unsigned char> server_;  // the StatsD server's sockaddr; empty: the target is a file
  std::uint64_t file_bytes_ = 0;
  bool has_partial_line_ = false;  // a short write has left the file's last line incomplete
};

}  // namespace ringside::obs

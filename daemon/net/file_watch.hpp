// Reports when a file is written, replaced, created or removed, so that it can be read again. The watch polls
// stat(2) every limits::file_check_time. inotify would miss the kubelet's swap of a symbolic link, a file that
// is mounted by itself, and network file systems. Use a FileWatch only on the thread of its io_context.
#pragma once

#include <array>
#include <boost/asio/io_context.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>

#include "daemon/net/blocking_work.hpp"
#include "daemon/net/timers.hpp"

namespace ringside::net {

// For each path: device, inode, size and time of the last change. All are 0 unless it leads to a regular file.
using FileStamps = std::map<std::string, std::array<std::int64_t, 4>>;
[[nodiscard]] FileStamps stamps_of(std::span<const std::string> paths);  // skips empty paths; may block

class FileWatch {
 public:
  // `changed` must not destroy the watch. It is called once the files have looked the same twice in a row,
  // because a file may be written in several steps, and a certificate and its key are two files.
  FileWatch(boost::asio::io_context&, std::function<void()> changed);

  // Replaces the watched files. Take the stamps before the files are read, so that no change is missed.
  void follow(FileStamps known);

 private:
  void check();
  void compare(FileStamps found);

  boost::asio::io_context& io_;
  std::function<void()> changed_;
  FileStamps known_, last_;    // when the files were last read; at the last check
  std::uint64_t follows_ = 0;  // calls of follow(); a check that began before the last one is void
  Timers timers_{io_};
  Timer timer_{timers_, [this] { check(); }};
  std::optional<BlockingWork> blocking_;  // has a thread, so it is created only if there are files
};

}  // namespace ringside::net

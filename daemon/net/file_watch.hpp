// Reports when a file is written, replaced, created or removed, so that it can be reloaded. The watch polls
// stat(2) every limits::file_check_time, because inotify would miss changes when the kubelet swaps a symbolic
// link, when a single file is bind-mounted, and on network file systems. Use a FileWatch only on the thread
// of its io_context.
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

// Maps each path to its file's device, inode, size and ctime. All four are 0 unless the path leads to a
// regular file.
using FileStamps = std::map<std::string, std::array<std::int64_t, 4>>;
[[nodiscard]] FileStamps stamps_of(std::span<const std::string> paths);  // skips empty paths; may block

class FileWatch {
 public:
  // `changed` is called once a change has settled, that is, when two consecutive polls give the same result.
  // The delay is needed because a file may be written in several steps, and a certificate and its key are
  // separate files. `changed` must not destroy the watch.
  FileWatch(boost::asio::io_context&, std::function<void()> changed);

  // Replaces the set of watched files. Call stamps_of() before reading the files, so that no change is
  // missed.
  void follow(FileStamps known);

 private:
  void poll_files();
  void report_if_settled(FileStamps found);

  boost::asio::io_context& io_;
  std::function<void()> on_change_;
  FileStamps reloaded_stamps_, polled_stamps_;  // as of the last reload, and as of the last poll
  std::uint64_t generation_ = 0;  // counts follow() calls, so that a poll begun before one is ignored
  Timers timers_{io_};
  Timer timer_{timers_, [this] { poll_files(); }};
  std::optional<BlockingWork> blocking_;  // owns a thread, so created only if there are files to watch
};

}  // namespace ringside::net

#include "daemon/net/file_watch.hpp"

#include <sys/inotify.h>

#include <array>
#include <boost/asio/buffer.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <cstring>
#include <filesystem>
#include <set>
#include <utility>

namespace ringside::net {

struct FileWatch::State : std::enable_shared_from_this<State> {
  State(boost::asio::io_context& io, int descriptor, Changed c)
      : stream(io, descriptor), changed(std::move(c)) {}

  void read() {
    const auto on_read = [this, alive = weak_from_this()](boost::system::error_code error, std::size_t size) {
      if (error || alive.expired()) return;
      const Changed report = changed;  // a copy, because the callback may destroy the watch
      if (concerns_us(size)) report();
      if (!alive.expired()) read();
    };
    stream.async_read_some(boost::asio::buffer(buffer), on_read);
  }

  // Whether an event in the buffer concerns a watched file, or reports that the kernel has dropped events.
  [[nodiscard]] bool concerns_us(std::size_t size) const {
    for (std::size_t at = 0; at + sizeof(inotify_event) <= size;) {
      inotify_event event{};
      std::memcpy(&event, buffer.data() + at, sizeof event);
      const char* name = buffer.data() + at + sizeof event;
      const bool overflow = (event.mask & IN_Q_OVERFLOW) != 0;
      if (overflow || (event.len > 0 && files.contains({event.wd, std::string(name)}))) return true;
      at += sizeof event + event.len;
    }
    return false;
  }

  boost::asio::posix::stream_descriptor stream;
  Changed changed;
  std::set<std::pair<int, std::string>> files;  // per watched file: its folder's watch descriptor, its name
  alignas(inotify_event) std::array<char, 4096> buffer{};
};

FileWatch::FileWatch(boost::asio::io_context& io, std::span<const std::string> paths, Changed changed) {
  const int descriptor = paths.empty() ? -1 : ::inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
  if (descriptor < 0) return;
  state_ = std::make_shared<State>(io, descriptor, std::move(changed));
  for (const std::string& text : paths) {
    const std::filesystem::path path(text);
    const std::string folder = path.has_parent_path() ? path.parent_path().string() : ".";
    const int watch = ::inotify_add_watch(descriptor, folder.c_str(), IN_CLOSE_WRITE | IN_MOVED_TO);
    if (watch >= 0) state_->files.emplace(watch, path.filename().string());
  }
  if (!state_->files.empty()) state_->read();
}

}  // namespace ringside::net

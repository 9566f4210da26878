#include "daemon/net/file_watch.hpp"

#include <sys/stat.h>

#include <utility>
#include <vector>

#include "daemon/base/limits.hpp"

namespace ringside::net {

FileStamps stamps_of(std::span<const std::string> paths) {
  FileStamps all;
  for (const std::string& path : paths) {
    if (path.empty()) continue;
    auto& stamp = all[path];
    struct stat file{};
    if (::stat(path.c_str(), &file) == 0 && S_ISREG(file.st_mode))
      stamp = {static_cast<std::int64_t>(file.st_dev), static_cast<std::int64_t>(file.st_ino), file.st_size,
               std::int64_t{file.st_ctim.tv_sec} * 1'000'000'000 + file.st_ctim.tv_nsec};
  }
  return all;
}

FileWatch::FileWatch(boost::asio::io_context& io, std::function<void()> changed)
    : io_(io), on_change_(std::move(changed)) {}

void FileWatch::follow(FileStamps known) {
  ++generation_;
  polled_stamps_ = reloaded_stamps_ = std::move(known);
  if (reloaded_stamps_.empty()) return timer_.cancel();
  if (!blocking_) blocking_.emplace(io_);
  timer_.after(limits::file_check_time);
}

void FileWatch::poll_files() {
  std::vector<std::string> paths;
  for (const auto& [path, stamp] : reloaded_stamps_) paths.push_back(path);
  blocking_->run([paths] { return paths; }, [](const auto& all) { return stamps_of(all); },
                 [this, generation = generation_](FileStamps found) {
                   if (generation == generation_) report_if_settled(std::move(found));
                 });
}

void FileWatch::report_if_settled(FileStamps found) {
  timer_.after(limits::file_check_time);
  if (std::exchange(polled_stamps_, found) != found || found == reloaded_stamps_) return;
  reloaded_stamps_ = std::move(found);
  on_change_();
}

}  // namespace ringside::net

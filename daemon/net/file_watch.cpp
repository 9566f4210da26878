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
    : io_(io), changed_(std::move(changed)) {}

void FileWatch::follow(FileStamps known) {
  ++follows_;
  last_ = known_ = std::move(known);
  if (known_.empty()) return timer_.cancel();
  if (!blocking_) blocking_.emplace(io_);
  timer_.after(limits::file_check_time);
}

void FileWatch::check() {
  std::vector<std::string> paths;
  for (const auto& [path, stamp] : known_) paths.push_back(path);
  blocking_->run([paths] { return paths; }, [](const auto& all) { return stamps_of(all); },
                 [this, follows = follows_](FileStamps found) {
                   if (follows == follows_) compare(std::move(found));
                 });
}

void FileWatch::compare(FileStamps found) {
  timer_.after(limits::file_check_time);
  if (std::exchange(last_, found) != found || found == known_) return;
  known_ = std::move(found);
  changed_();
}

}  // namespace ringside::net

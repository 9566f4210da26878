// A slot is a numbered file that one instance of an app keeps locked while it runs. The file holds the
// instance's addresses, so that the other instances on this machine can find it.
#include "daemon/run/slots.hpp"

#include <fcntl.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <optional>
#include <thread>
#include <utility>

#include "daemon/base/address.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/time.hpp"

namespace ringside::run {
namespace {

using Json = nlohmann::ordered_json;
using FolderResult = Result<std::string, std::string>;

std::string errno_text() {
  return std::strerror(errno);
}

// Creates a folder that only this user can read. A symbolic link or another user's folder at `path` is
// refused, because it could make this instance join that user's cluster.
std::optional<std::string> make_private_folder(const std::string& path) {
  if (::mkdir(path.c_str(), 0700) != 0 && errno != EEXIST)
    return "the folder " + path + " cannot be created: " + errno_text();
  struct stat found{};
  if (::lstat(path.c_str(), &found) != 0) return "the folder " + path + " cannot be read: " + errno_text();
  if (!S_ISDIR(found.st_mode)) return path + " is not a folder; remove it";
  if (found.st_uid != ::geteuid())
    return "the folder " + path + " belongs to another user; set XDG_RUNTIME_DIR";
  if ((found.st_mode & 077) != 0) return "the folder " + path + " is accessible to other users; chmod 700 it";
  return std::nullopt;
}

// Opens a file that only this user can read, without following a link.
Descriptor open_private(const std::string& path, int flags) {
  return Descriptor(::open(path.c_str(), flags | O_CLOEXEC | O_NOFOLLOW, 0600));
}

bool try_lock(const Descriptor& file) {
  struct flock lock{};  // start and length 0: the lock covers the whole file
  lock.l_type = F_WRLCK;
  return ::fcntl(file.get(), F_OFD_SETLK, &lock) == 0;
}

// Polls for the lock for up to limits::slot_wait, because a blocking lock call cannot time out.
bool await_lock(const Descriptor& file) {
  for (const Instant until = Clock::now() + limits::slot_wait; !try_lock(file);) {
    if (Clock::now() >= until) return false;
    std::this_thread::sleep_for(Millis(10));
  }
  return true;
}

// Whether a running instance holds the lock on this file, which may be open read-only.
bool is_locked(const Descriptor& file) {
  struct flock lock{};
  lock.l_type = F_RDLCK;
  return ::fcntl(file.get(), F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

std::string slot_file_path(const std::string& folder, int slot) {
  return folder + "/" + std::to_string(slot) + ".json";
}

// Reads a slot's file. Returns nullopt unless a running instance has written a valid peer address to it.
std::optional<Instance> read_instance(const std::string& folder, int slot) {
  const Descriptor file = open_private(slot_file_path(folder, slot), O_RDONLY);
  std::array<char, limits::slot_bytes> text{};
  const ssize_t size = file && is_locked(file) ? ::pread(file.get(), text.data(), text.size(), 0) : 0;
  if (size <= 0) return std::nullopt;
  const Json json = Json::parse(text.data(), text.data() + size, nullptr, false);
  const auto at = [&json](const char* name) {
    return json.contains(name) && json[name].is_string() ? json[name].get<std::string>() : "";
  };
  if (!parse_address(at("peer"))) return std::nullopt;
  return Instance{slot, at("name"), at("peer")};
}

// The path in an environment variable; a relative path counts as unset (XDG Base Directory Specification).
std::string path_in(const config::Environment& environment, std::string_view variable) {
  for (const auto& [name, value] : environment)
    if (name == variable && value.starts_with('/')) return value;
  return {};
}

}  // namespace

Result<Slot, std::string> Slot::take(const config::Environment& environment, const std::string& group) {
  const std::string runtime = path_in(environment, "XDG_RUNTIME_DIR");
  const bool usable = !runtime.empty() && ::access(runtime.c_str(), W_OK) == 0;
  const std::string base = usable ? runtime + "/ringside" : "/tmp/ringside-" + std::to_string(::geteuid());
  const std::string folder = base + "/" + group;
  for (const std::string& each : {base, folder})
    if (auto error_text = make_private_folder(each)) return *error_text;
  for (int number = 1; number <= limits::run_slots; ++number) {
    const std::string path = slot_file_path(folder, number);
    Descriptor file = open_private(path, O_RDWR | O_CREAT);
    if (!file) return path + " cannot be opened: " + errno_text();
    if (!try_lock(file)) {
      if (errno != EAGAIN && errno != EACCES) return path + " cannot be locked: " + errno_text();
      continue;
    }
    Descriptor daemon_lock = open_private(path + ".lock", O_RDWR | O_CREAT);
    if (!daemon_lock) return path + ".lock cannot be opened: " + errno_text();
    if (await_lock(daemon_lock)) return Slot(folder, number, std::move(file), std::move(daemon_lock));
  }
  return std::to_string(limits::run_slots) +
         " instances of the app are already running on this machine; stop some, or use another --app-id";
}

Slot::Slot(std::string folder, int number, Descriptor file, Descriptor daemon_lock)
    : folder_(std::move(folder)),
      number_(number),
      file_(std::move(file)),
      daemon_lock_(std::move(daemon_lock)),
      watch_(::inotify_init1(IN_NONBLOCK | IN_CLOEXEC)) {
  // IN_CLOSE_WRITE reports that an instance has exited. inotify has no event for the release of its lock.
  if (watch_) ::inotify_add_watch(watch_.get(), folder_.c_str(), IN_MODIFY | IN_CLOSE_WRITE);
}

bool Slot::reserve(std::uint16_t port) {
  // The leading dot avoids a clash with the apps' folders, whose names never begin with a dot.
  Descriptor file = open_private(folder_ + "/../.port-" + std::to_string(port), O_RDWR | O_CREAT);
  if (!file) return true;  // the lock file cannot be opened, so the port is used unreserved
  if (!try_lock(file)) return false;
  ports_.push_back(std::move(file));
  return true;
}

void Slot::announce(const std::string& name, const std::string& peer, const std::string& api) {
  const Json json{{"name", name}, {"peer", peer}, {"api", api}, {"pid", ::getpid()}};
  const std::string text = json.dump() + "\n";
  // The file is rewritten in place, because a new file renamed over it would not be locked.
  if (::ftruncate(file_.get(), 0) != 0) return;
  [[maybe_unused]] const auto written = ::pwrite(file_.get(), text.data(), text.size(), 0);
}

std::vector<Instance> Slot::instances() const {
  std::vector<Instance> all;
  for (int slot = 1; slot <= limits::run_slots; ++slot)
    if (auto instance = read_instance(folder_, slot)) all.push_back(std::move(*instance));
  return all;
}

// Replaces the file atomically, because the daemon may read it at any time.
void Slot::write_seeds() {
  std::string text;
  for (const Instance& instance : instances()) text += instance.peer + "\n";
  if (text == seeds_) return;
  const std::string temporary_path = seeds_file() + ".new";
  const Descriptor file = open_private(temporary_path, O_WRONLY | O_CREAT | O_TRUNC);
  const bool written = file && ::write(file.get(), text.data(), text.size()) == std::ssize(text);
  if (written && ::rename(temporary_path.c_str(), seeds_file().c_str()) == 0) seeds_ = text;
}

void Slot::drain_watch() const {
  std::array<char, 4096> events;
  while (::read(watch_.get(), events.data(), events.size()) > 0) {
  }
}

FolderResult group_folder(const config::Environment& environment, const std::string& group) {
  std::string base = path_in(environment, "XDG_STATE_HOME");
  const std::string home = path_in(environment, "HOME");
  if (base.empty() && !home.empty()) base = home + "/.local/state";
  if (base.empty())
    return FolderResult(FolderResult::in_place_error,
                        "neither XDG_STATE_HOME nor HOME is set to an absolute path");
  return FolderResult(FolderResult::in_place_value, base + "/ringside/" + group);
}

std::string store_location(const config::Config& config, const config::Environment& environment) {
  if (config.state.store != "file") return config.state.store;
  const auto folder = group_folder(environment, config.cluster);
  return "file:" + (folder ? *folder : "/var/lib/ringside/" + config.cluster) + "/state.db";
}

FolderResult state_folder(const config::Environment& environment, const std::string& group, int slot) {
  const auto shared = group_folder(environment, group);
  if (!shared) return shared;
  const std::string folder = *shared + "/" + std::to_string(slot);
  std::error_code error;
  std::filesystem::create_directories(folder, error);
  if (!error && (::chmod(folder.c_str(), 0700) != 0 || ::access(folder.c_str(), W_OK) != 0))
    error = {errno, std::system_category()};
  if (error)
    return FolderResult(FolderResult::in_place_error,
                        "the folder " + folder + " cannot be created: " + error.message());
  return FolderResult(FolderResult::in_place_value, folder);
}

}  // namespace ringside::run

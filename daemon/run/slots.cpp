#include "daemon/run/slots.hpp"

#include <fcntl.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <optional>
#include <utility>

#include "daemon/base/address.hpp"
#include "daemon/base/limits.hpp"

namespace ringside::run {
namespace {

using Json = nlohmann::ordered_json;

std::string reason() {
  return std::strerror(errno);
}

// Creates a folder that only this user can read. A link or a folder that another user has put there could
// lead into that user's cluster, so it is refused.
std::optional<std::string> make_private(const std::string& path) {
  if (::mkdir(path.c_str(), 0700) != 0 && errno != EEXIST)
    return "the folder " + path + " cannot be created: " + reason();
  struct stat found{};
  if (::lstat(path.c_str(), &found) != 0) return "the folder " + path + " cannot be read: " + reason();
  if (!S_ISDIR(found.st_mode)) return path + " is not a folder; remove it";
  if (found.st_uid != ::geteuid())
    return "the folder " + path + " belongs to another user; set XDG_RUNTIME_DIR";
  if ((found.st_mode & 077) != 0) return "the folder " + path + " is open to others; chmod 700 it";
  return std::nullopt;
}

struct flock write_lock() {
  struct flock lock{};
  lock.l_type = F_WRLCK;
  lock.l_whence = SEEK_SET;
  return lock;
}

// Whether a running instance holds the lock on this file, which may be open read-only.
bool is_held(int file) {
  struct flock lock = write_lock();
  lock.l_type = F_RDLCK;
  return ::fcntl(file, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

std::string file_of(const std::string& folder, int slot) {
  return folder + "/" + std::to_string(slot) + ".json";
}

// A file that is incomplete or of another version counts as missing.
std::optional<Instance> read_instance(const std::string& folder, int slot) {
  const int file = ::open(file_of(folder, slot).c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
  if (file < 0) return std::nullopt;
  std::array<char, limits::slot_bytes> text{};
  const bool held = is_held(file);
  const ssize_t size = held ? ::pread(file, text.data(), text.size(), 0) : 0;
  ::close(file);
  if (size <= 0) return std::nullopt;
  const Json json = Json::parse(text.data(), text.data() + size, nullptr, false);
  if (!json.is_object()) return std::nullopt;
  const auto at = [&json](const char* name) {
    return json.contains(name) && json[name].is_string() ? json[name].get<std::string>() : "";
  };
  Instance instance{slot, at("name"), at("peer"), at("api"), 0};
  if (json.contains("pid") && json["pid"].is_number_integer()) instance.pid = json["pid"].get<pid_t>();
  if (!parse_address(instance.peer)) return std::nullopt;
  return instance;
}

// The path in a variable; a relative one counts as missing (XDG Base Directory Specification).
std::string path_in(const config::Environment& environment, std::string_view variable) {
  for (const auto& [name, value] : environment)
    if (name == variable && value.starts_with('/')) return value;
  return {};
}

std::string base_folder(const config::Environment& environment) {
  const std::string runtime = path_in(environment, "XDG_RUNTIME_DIR");
  return !runtime.empty() && ::access(runtime.c_str(), W_OK) == 0
             ? runtime + "/ringside"
             : "/tmp/ringside-" + std::to_string(::geteuid());
}

int watch_folder(const std::string& folder) {
  const int watch = ::inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
  // inotify has no event for a released lock, but it has one for the close that releases it.
  if (watch >= 0) ::inotify_add_watch(watch, folder.c_str(), IN_MODIFY | IN_CLOSE_WRITE);
  return watch;
}

}  // namespace

Result<Slot, std::string> Slot::take(const config::Environment& environment, const std::string& group) {
  const std::string base = base_folder(environment);
  const std::string folder = base + "/" + group;
  for (const std::string& each : {base, folder})
    if (auto wrong = make_private(each)) return *wrong;
  for (int number = 1; number <= limits::run_slots; ++number) {
    const std::string path = file_of(folder, number);
    const int file = ::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (file < 0) return path + " cannot be opened: " + reason();
    struct flock lock = write_lock();
    if (::fcntl(file, F_OFD_SETLK, &lock) == 0) return Slot(folder, number, file);
    const bool held = errno == EAGAIN || errno == EACCES;
    const std::string cause = reason();
    ::close(file);
    if (!held) return path + " cannot be locked: " + cause;
  }
  return std::to_string(limits::run_slots) +
         " instances of the app run on this machine already; stop some, or use another --app-id";
}

Slot::Slot(std::string folder, int number, int file)
    : folder_(std::move(folder)), number_(number), file_(file), watch_(watch_folder(folder_)) {}

Slot::Slot(Slot&& other) noexcept
    : folder_(std::move(other.folder_)),
      number_(other.number_),
      file_(std::exchange(other.file_, -1)),
      watch_(std::exchange(other.watch_, -1)),
      ports_(std::exchange(other.ports_, {})),
      self_(std::move(other.self_)),
      seeds_(std::move(other.seeds_)) {}

Slot::~Slot() {
  for (const int fd : {watch_, file_})
    if (fd >= 0) ::close(fd);
  for (const int fd : ports_) ::close(fd);
}

bool Slot::reserve(std::uint16_t port) {
  // An app's folder beside this file never begins with a dot.
  const std::string path = folder_ + "/../.port-" + std::to_string(port);
  const int file = ::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
  if (file < 0) return true;  // proceed without the reservation
  struct flock lock = write_lock();
  const bool free = ::fcntl(file, F_OFD_SETLK, &lock) == 0;
  if (free)
    ports_.push_back(file);
  else
    ::close(file);
  return free;
}

void Slot::announce(Instance instance) {
  self_ = std::move(instance);
  self_.slot = number_;
  const Json json{{"name", self_.name}, {"peer", self_.peer}, {"api", self_.api}, {"pid", self_.pid}};
  const std::string text = json.dump() + "\n";
  // The file is not replaced, since the lock is on it.
  if (::ftruncate(file_, 0) != 0) return;
  [[maybe_unused]] const auto written = ::pwrite(file_, text.data(), text.size(), 0);
}

std::vector<Instance> Slot::instances() const {
  std::vector<Instance> all;
  for (int slot = 1; slot <= limits::run_slots; ++slot)
    if (auto instance = read_instance(folder_, slot)) all.push_back(std::move(*instance));
  return all;
}

std::string Slot::seeds_file() const {
  return folder_ + "/" + std::to_string(number_) + ".seeds";
}

// The file is replaced as a whole, since the daemon may read it at any time.
void Slot::write_seeds(const std::vector<Instance>& instances) {
  std::string text;
  for (const Instance& instance : instances) text += instance.peer + "\n";
  if (text == seeds_) return;
  const std::string fresh = seeds_file() + ".new";
  const int file = ::open(fresh.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
  if (file < 0) return;
  const bool written = ::write(file, text.data(), text.size()) == static_cast<ssize_t>(text.size());
  ::close(file);
  if (written && ::rename(fresh.c_str(), seeds_file().c_str()) == 0) seeds_ = text;
}

void Slot::drain_watch() const {
  std::array<char, 4096> events;
  while (::read(watch_, events.data(), events.size()) > 0) {
  }
}

Result<std::string, std::string> group_folder(const config::Environment& environment,
                                              const std::string& group) {
  using Folder = Result<std::string, std::string>;
  std::string base = path_in(environment, "XDG_STATE_HOME");
  const std::string home = path_in(environment, "HOME");
  if (base.empty() && !home.empty()) base = home + "/.local/state";
  if (base.empty())
    return Folder(Folder::in_place_error, "neither XDG_STATE_HOME nor HOME is set to an absolute path");
  return Folder(Folder::in_place_value, base + "/ringside/" + group);
}

Result<std::string, std::string> state_folder(const config::Environment& environment,
                                              const std::string& group, int slot) {
  using Folder = Result<std::string, std::string>;
  const auto shared = group_folder(environment, group);
  if (!shared) return shared;
  const std::string folder = *shared + "/" + std::to_string(slot);
  std::error_code error;
  std::filesystem::create_directories(folder, error);
  if (!error && (::chmod(folder.c_str(), 0700) != 0 || ::access(folder.c_str(), W_OK) != 0))
    error = {errno, std::system_category()};
  if (error)
    return Folder(Folder::in_place_error, "the folder " + folder + " cannot be created: " + error.message());
  return Folder(Folder::in_place_value, folder);
}

}  // namespace ringside::run

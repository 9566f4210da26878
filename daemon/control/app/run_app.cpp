// Uses /proc to find the ports on which the app started by `ringside run` listens.
#include "daemon/control/app/run_app.hpp"

#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <vector>

#include "daemon/base/joined.hpp"
#include "daemon/base/text.hpp"
#include "daemon/net/local_server.hpp"

namespace ringside::control {
namespace {

using ProcPath = std::filesystem::path;

ProcPath folder_of_process(pid_t pid) {
  return "/proc/" + std::to_string(pid);
}

// Lists a folder in /proc. A process can exit at any moment, so an error just cuts the list short.
std::vector<ProcPath> list_proc_folder(const ProcPath& folder) {
  std::vector<ProcPath> entries;
  std::error_code error;
  for (std::filesystem::directory_iterator at(folder, error), end; !error && at != end; at.increment(error))
    entries.push_back(at->path());
  return entries;
}

bool is_ringside_run(const ProcPath& process) {
  std::ifstream words(process / "cmdline");
  std::string program, command;
  std::getline(std::getline(words, program, '\0'), command, '\0');
  std::error_code ignored;
  return command == "run" && std::filesystem::equivalent(process / "exe", "/proc/self/exe", ignored);
}

void add_socket_inodes(const ProcPath& process, std::set<std::uint64_t>& inodes) {
  constexpr std::string_view socket_prefix = "socket:[";
  for (const ProcPath& descriptor : list_proc_folder(process / "fd")) {
    std::error_code ignored;
    const std::string target = std::filesystem::read_symlink(descriptor, ignored).string();
    if (!target.starts_with(socket_prefix)) continue;
    if (const auto inode =
            parse_integer(target.substr(socket_prefix.size(), target.size() - socket_prefix.size() - 1)))
      inodes.insert(static_cast<std::uint64_t>(*inode));
  }
}

}  // namespace

// `ringside run` adopts the app's orphaned processes, so all of the app's processes are its descendants.
std::set<std::uint16_t> ports_of_run_app() {
  std::vector<ProcPath> parents{folder_of_process(::getppid())};
  if (!is_ringside_run(parents.front())) return {};
  std::set<std::uint64_t> inodes;
  while (!parents.empty()) {
    const auto threads = list_proc_folder(parents.back() / "task");
    parents.pop_back();
    for (const ProcPath& thread : threads) {
      std::ifstream children(thread / "children");
      for (pid_t child = 0; children >> child;)
        if (child != ::getpid()) add_socket_inodes(parents.emplace_back(folder_of_process(child)), inodes);
    }
  }
  return net::listening_ports(inodes);
}

std::string port_advice(const std::set<std::uint16_t>& found, std::uint16_t wanted) {
  const auto text = [](std::uint16_t port) { return std::to_string(port); };
  return "it listens on port " + joined(found, " and ", text) + ", not on " + text(wanted) +
         " (PORT); if it ignores PORT, add `--port {port}` or similar to its command, or use `ringside run "
         "--app-port " +
         text(*found.begin()) + "`";
}

}  // namespace ringside::control

#include "daemon/run/process.hpp"

#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <random>

namespace ringside::run {
namespace {

boost::system::error_code system_error(int number) {
  return {number, boost::system::system_category()};
}

std::vector<char*> c_string_array(std::vector<std::string>& texts) {
  std::vector<char*> all;
  for (std::string& text : texts) all.push_back(text.data());
  all.push_back(nullptr);
  return all;
}

// Sends stdout and stderr to the file `output`, if given. Replaces a terminal on stdin with /dev/null,
// because the kernel stops a background process group that reads from the terminal.
bool redirect_streams(const std::string& output) {
  if (::isatty(STDIN_FILENO) == 1) {
    const int dev_null = ::open("/dev/null", O_RDONLY | O_CLOEXEC);
    if (dev_null < 0 || ::dup2(dev_null, STDIN_FILENO) < 0) return false;
  }
  if (output.empty()) return true;
  const int file = ::open(output.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  return file >= 0 && ::dup2(file, STDOUT_FILENO) >= 0 && ::dup2(file, STDERR_FILENO) >= 0;
}

[[noreturn]] void exec_child(const Command& command, char** argv, char** envp, pid_t parent, int report) {
  ::setpgid(0, 0);
  sigset_t none;
  ::sigemptyset(&none);
  ::sigprocmask(SIG_SETMASK, &none, nullptr);
  ::signal(SIGPIPE, SIG_DFL);
  ::prctl(PR_SET_PDEATHSIG, command.death_signal);
  if (::getppid() != parent) ::_exit(code_of(system_error(ECHILD)));  // the parent died before prctl
  if (command.inherited >= 0) ::fcntl(command.inherited, F_SETFD, 0);
  if (redirect_streams(command.output)) ::execvpe(argv[0], argv, envp);
  const int cause = errno;
  [[maybe_unused]] const auto written = ::write(report, &cause, sizeof cause);
  ::_exit(126);
}

constexpr int port_tries = 1000;

// Whether the address is free to listen on. On a system without IPv6, every IPv6 address counts as free.
bool can_listen(int family, const auto& address) {
  const auto* at = reinterpret_cast<const sockaddr*>(&address);
  const Descriptor socket(::socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const int fd = socket.get();
  if (fd < 0) return errno == EAFNOSUPPORT;
  const int on = 1;  // SO_REUSEADDR keeps connections in TIME_WAIT from making the port look busy
  ::setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  return (::bind(fd, at, sizeof address) == 0 && ::listen(fd, 1) == 0) || errno == EADDRNOTAVAIL;
}

}  // namespace

Result<pid_t> start_process(const Command& command) {
  // The child's arguments are built here, because it must not allocate memory between fork and exec.
  std::vector<std::string> words = command.words, variables;
  for (const auto& [name, value] : command.environment) variables.push_back(name + "=" + value);
  std::vector<char*> argv = c_string_array(words), envp = c_string_array(variables);
  const pid_t parent = ::getpid();
  std::array<int, 2> report{};  // a successful exec closes this pipe; on failure the child writes errno
  if (::pipe2(report.data(), O_CLOEXEC) != 0) return system_error(errno);
  const Descriptor from_child(report[0]);
  Descriptor to_parent(report[1]);
  const pid_t child = ::fork();
  if (child < 0) return system_error(errno);
  if (child == 0) exec_child(command, argv.data(), envp.data(), parent, to_parent.get());
  to_parent = Descriptor();
  int cause = 0;
  ssize_t size = 0;
  do size = ::read(from_child.get(), &cause, sizeof cause);
  while (size < 0 && errno == EINTR);
  if (size != sizeof cause) return child;
  ::waitpid(child, nullptr, 0);
  return system_error(cause);
}

int code_of(const boost::system::error_code& start_failure) {
  return start_failure == system_error(ENOENT) ? 127 : 126;
}

void signal_group(pid_t leader, int number) {
  ::kill(-leader, number);
}

bool is_group_alive(pid_t leader) {
  return ::kill(-leader, 0) == 0;
}

Descriptor open_signal_fd(std::span<const int> numbers) {
  sigset_t set;
  ::sigemptyset(&set);
  for (const int number : numbers) ::sigaddset(&set, number);
  ::sigprocmask(SIG_BLOCK, &set, nullptr);
  ::signal(SIGPIPE, SIG_IGN);  // writing to a closed output must not end this process
  return Descriptor(::signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK));
}

void read_signals(const Descriptor& signals, const std::function<void(pid_t, End)>& ended,
                  const std::function<void(int number)>& other) {
  signalfd_siginfo info{};
  while (::read(signals.get(), &info, sizeof info) == sizeof info) {
    if (info.ssi_signo != SIGCHLD) {
      other(static_cast<int>(info.ssi_signo));
      continue;
    }
    int status = 0;
    for (pid_t child = 0; (child = ::waitpid(-1, &status, WNOHANG)) > 0;)
      ended(child, {WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status)});
  }
}

void poll_until(std::span<pollfd> sources, Instant deadline) {
  const auto left = std::clamp<Duration>(deadline - Clock::now(), {}, std::chrono::hours(1));
  ::poll(sources.data(), sources.size(), static_cast<int>(std::chrono::ceil<Millis>(left).count()));
}

std::string host_name() {
  std::array<char, 256> name{};
  return ::gethostname(name.data(), name.size() - 1) != 0 || name[0] == 0 ? "node" : name.data();
}

std::string own_executable_path() {
  std::error_code ignored;
  const std::string found = std::filesystem::read_symlink("/proc/self/exe", ignored);
  // An upgrade may have replaced or removed the file. /proc/self/exe then still opens the running program.
  return ::access(found.c_str(), X_OK) == 0 ? found : "/proc/self/exe";
}

bool port_is_free(std::uint16_t port) {
  const sockaddr_in v4{AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {}};
  const sockaddr_in6 v6{AF_INET6, htons(port), 0, in6addr_loopback, 0};
  return can_listen(AF_INET, v4) && can_listen(AF_INET6, v6);
}

std::uint16_t free_port() {
  int first_ephemeral_port = 32'768;
  std::ifstream("/proc/sys/net/ipv4/ip_local_port_range") >> first_ephemeral_port;
  const int low = first_ephemeral_port > 12'000 ? 10'000 : 1'100;
  const int high = first_ephemeral_port > 12'000 ? first_ephemeral_port - 1 : 65'535;
  std::random_device device;
  std::uniform_int_distribution<int> any(low, high);
  for (int i = 0; i < port_tries; ++i) {
    const auto port = static_cast<std::uint16_t>(any(device));
    if (port_is_free(port)) return port;
  }
  return 0;
}

}  // namespace ringside::run

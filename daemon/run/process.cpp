#include "daemon/run/process.hpp"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>

namespace ringside::run {
namespace {

boost::system::error_code system_error(int number) {
  return {number, boost::system::system_category()};
}

std::vector<char*> pointers(std::vector<std::string>& texts) {
  std::vector<char*> all;
  for (std::string& text : texts) all.push_back(text.data());
  all.push_back(nullptr);
  return all;
}

// What the child needs, allocated before the fork: nothing may be allocated between fork and exec.
struct ExecData {
  std::vector<std::string> words, variables;
  std::vector<char*> argv, envp;
  const char* output;
  int death_signal;
  pid_t parent;

  explicit ExecData(const Command& command)
      : words(command.words),
        output(command.output.empty() ? nullptr : command.output.c_str()),
        death_signal(command.death_signal),
        parent(::getpid()) {
    for (const auto& [name, value] : command.environment) variables.push_back(name + "=" + value);
    argv = pointers(words);
    envp = pointers(variables);
  }
};

void reset_signals() {
  sigset_t none;
  ::sigemptyset(&none);
  ::sigprocmask(SIG_SETMASK, &none, nullptr);
  ::signal(SIGPIPE, SIG_DFL);
}

// A child in its own process group would be stopped when it reads the terminal, so it gets /dev/null.
bool redirect_streams(const ExecData& data) {
  if (::isatty(STDIN_FILENO) == 1) {
    const int nothing = ::open("/dev/null", O_RDONLY | O_CLOEXEC);
    if (nothing < 0 || ::dup2(nothing, STDIN_FILENO) < 0) return false;
  }
  if (data.output == nullptr) return true;
  const int file = ::open(data.output, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  return file >= 0 && ::dup2(file, STDOUT_FILENO) >= 0 && ::dup2(file, STDERR_FILENO) >= 0;
}

[[noreturn]] void exec_child(const ExecData& data, int report) {
  ::setpgid(0, 0);
  reset_signals();
  ::prctl(PR_SET_PDEATHSIG, data.death_signal);
  if (::getppid() != data.parent) ::_exit(code_of(system_error(ECHILD)));  // the parent died before prctl
  if (redirect_streams(data)) ::execvpe(data.argv[0], data.argv.data(), data.envp.data());
  const int cause = errno;
  [[maybe_unused]] const auto written = ::write(report, &cause, sizeof cause);
  ::_exit(126);
}

}  // namespace

Result<pid_t> start_process(const Command& command) {
  const ExecData data(command);
  std::array<int, 2> report{};  // closed by a successful exec; otherwise carries errno
  if (::pipe2(report.data(), O_CLOEXEC) != 0) return system_error(errno);
  const Descriptor from_child(report[0]);
  Descriptor to_parent(report[1]);
  const pid_t child = ::fork();
  if (child < 0) return system_error(errno);
  if (child == 0) exec_child(data, to_parent.get());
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

bool group_lives(pid_t leader) {
  return ::kill(-leader, 0) == 0;
}

Descriptor take_signals(std::span<const int> numbers) {
  sigset_t set;
  ::sigemptyset(&set);
  for (const int number : numbers) ::sigaddset(&set, number);
  ::sigprocmask(SIG_BLOCK, &set, nullptr);
  ::signal(SIGPIPE, SIG_IGN);  // the terminal may be closed first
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

std::string own_program() {
  std::array<char, 4096> path{};
  const ssize_t length = ::readlink("/proc/self/exe", path.data(), path.size());
  const std::string found(path.data(), length > 0 ? static_cast<std::size_t>(length) : 0);
  // After an upgrade the file is replaced or missing, but /proc/self/exe is still the running program.
  return ::access(found.c_str(), X_OK) == 0 ? found : "/proc/self/exe";
}

}  // namespace ringside::run

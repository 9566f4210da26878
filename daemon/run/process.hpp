// Starts, signals and reaps child processes. Each child leads its own process group, so that Ctrl-C on a
// terminal reaches only the parent, and so that a child can be signalled together with all its descendants.
// The kernel signals each child when the parent dies (PR_SET_PDEATHSIG). For the kernel, the "parent" is the
// thread that started the child, so only one thread may use these functions.
#pragma once

#include <poll.h>
#include <sys/types.h>

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "daemon/base/result.hpp"
#include "daemon/config/load.hpp"
#include "daemon/run/descriptor.hpp"
#include "daemon/run/supervisor.hpp"

namespace ringside::run {

struct Command {
  std::vector<std::string> words;  // the program, searched in PATH, and its arguments
  config::Environment environment;
  int death_signal = 0;     // sent to the child when the parent dies
  std::string output = {};  // file to which stdout and stderr are appended; empty: inherit both streams
  int inherited = -1;       // an extra descriptor for the child to inherit; -1: none
};

// Returns the child's process id, or the errno with which starting it failed.
[[nodiscard]] Result<pid_t> start_process(const Command&);
// Returns a shell's exit code for a failed start: 127 if the program is missing, 126 if it cannot be run.
[[nodiscard]] int code_of(const boost::system::error_code& start_failure);

void signal_group(pid_t leader, int number);  // signals the child and the processes that it has started
// Whether any process is left in the leader's process group.
[[nodiscard]] bool is_group_alive(pid_t leader);

// Blocks these signals and returns a signalfd for them. Call it before starting any thread. This also works
// in PID 1, which normally receives only signals that have a handler. start_process() unblocks the signals in
// children.
[[nodiscard]] Descriptor open_signal_fd(std::span<const int> numbers);
// Reads the pending signals. On SIGCHLD, reaps each exited child (including adopted orphans) and calls
// `ended` for it. Every other signal is passed to `other`.
void read_signals(const Descriptor&, const std::function<void(pid_t, End)>& ended,
                  const std::function<void(int number)>& other);

// Waits until one of `sources` is ready or the deadline has passed. May return early, for example on EINTR.
void poll_until(std::span<pollfd> sources, Instant deadline);

// Whether a loopback port is free for a child process to listen on. Another process may still take the port
// before the child binds it, in which case the child reports the error and exits.
[[nodiscard]] bool port_is_free(std::uint16_t port);
// Returns a free port, or 0 if none was found. If possible, the port is below the kernel's ephemeral range,
// so that no outgoing connection can take it while the app restarts.
[[nodiscard]] std::uint16_t free_port();

[[nodiscard]] std::string host_name();  // this machine's host name, or "node" if there is none

// Returns the path of the running executable, for starting another copy of it.
[[nodiscard]] std::string own_executable_path();

}  // namespace ringside::run

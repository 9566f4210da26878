// Child processes. Each child leads a process group of its own: Ctrl-C on a terminal then only reaches the
// parent, and a signal can be sent to the child with all processes that it has started. The kernel signals
// each child when the parent dies (PR_SET_PDEATHSIG). "Parent" there means the thread that started the child,
// so only one thread may use these functions.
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
};

// Returns the child's process id. The error is that of exec, as errno.
[[nodiscard]] Result<pid_t> start_process(const Command&);
// Returns a shell's exit code for a failed start: 127 if the program is missing, 126 if it cannot be run.
[[nodiscard]] int code_of(const boost::system::error_code& start_failure);

void signal_group(pid_t leader, int number);  // signals the child and the processes that it has started
[[nodiscard]] bool group_lives(pid_t leader);

// Blocks these signals and returns a signalfd for them. Must be called before threads start. Works for PID 1
// too, which otherwise gets no signal without a handler. start_process() unblocks the signals in children.
[[nodiscard]] Descriptor take_signals(std::span<const int> numbers);
// Reads the pending signals. For SIGCHLD it collects all processes that have ended: children, and orphans
// that were passed to this process (as process 1 of a container, or as subreaper).
void read_signals(const Descriptor&, const std::function<void(pid_t, End)>& ended,
                  const std::function<void(int number)>& other);

// Waits until one of `sources` is ready or the deadline has passed. May return early, for example on EINTR.
void poll_until(std::span<pollfd> sources, Instant deadline);

// Whether a loopback port is free for a child process to listen on. If another process takes the port before
// the child binds it, the child reports the error and exits.
[[nodiscard]] bool port_is_free(std::uint16_t port);
// Returns a free port, or 0 if none was found. The port is below the ephemeral range (unless that range
// begins at 12,000 or lower), so that no outgoing connection takes the port while the app restarts.
[[nodiscard]] std::uint16_t free_port();

[[nodiscard]] std::string host_name();  // this machine's host name, or "node" if there is none

// The path of the running program, to start it again.
[[nodiscard]] std::string own_program();

}  // namespace ringside::run

// The logic of `ringside run`, which starts and stops a daemon and an app together. This is a state machine
// without a clock or I/O. Its inputs are signals, process exits and the current time, and it appends the
// actions to perform to an Outbox. cli/run.cpp connects it to the real processes, signals and clock.
//
//   phase     meaning
//   running   both processes are running, or one is waiting to be restarted
//   orphaned  the daemon has failed, so no requests reach the app; the app gets SIGTERM after `grace`
//   draining  after SIGTERM or SIGINT, the daemon leaves the ring and finishes its requests; the app runs on
//   leaving   the app has exited on its own, and the daemon is leaving the cluster
//   hurried   the daemon was slow to leave (open WebSockets, say), delaying a restart, so it got SIGQUIT
//   stopping  the daemon has exited, and the app has been sent SIGTERM
//   over      both processes have exited
//
// A process that has been told to exit is killed if it doesn't do so within its timeout.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "daemon/base/time.hpp"

namespace ringside::run {

enum class Child : std::uint8_t { daemon, app };
inline constexpr std::array children{Child::daemon, Child::app};

// How a process ended.
struct End {
  int code = 0;         // as in a shell: the exit code, or 128 + the number of the signal
  bool started = true;  // false: it could not be started, and code is 126 or 127
};

[[nodiscard]] std::string describe(Child, End);  // e.g. "the app exited with code 3"

// The actions that the caller must perform: start or signal a child, print a line, or exit.
struct Start {
  Child child;
};
struct Signal {
  Child child;
  int number;
  friend bool operator==(const Signal&, const Signal&) = default;
};
struct Say {  // print on standard error
  std::string text;
};
struct Exit {
  int code;
};
using Action = std::variant<Start, Signal, Say, Exit>;
using Outbox = std::vector<Action>;

// The exit code if the daemon failed. `env`, `timeout` and `docker run` use 125 for their own failures too.
inline constexpr int daemon_failed = 125;

class Supervisor {
 public:
  struct Settings {
    bool restart = false;          // restart a child that exits; a crashed daemon is restarted regardless
    Millis drain_timeout{30'000};  // time limit for the daemon's drain, then again for the app's exit
    Millis grace{5000};            // how long the app keeps running after its daemon has failed
  };
  explicit Supervisor(const Settings& settings) : settings_(settings) {}

  void start(Instant now, Outbox&);
  // SIGTERM and SIGINT stop the daemon, then the app. A further SIGINT kills the child that is being stopped.
  // Other signals are forwarded to the app; SIGHUP is forwarded to both.
  void on_signal(Instant now, int number, Outbox&);
  void on_ended(Instant now, Child, End, Outbox&);
  void on_deadline(Instant now, Outbox&);
  [[nodiscard]] Instant next_deadline() const;  // `never` if there is none

 private:
  enum class Phase : std::uint8_t { running, orphaned, draining, leaving, hurried, stopping, over };
  struct Process {
    bool up = false;
    Instant started{};
    Instant restart_at = never;
    Millis restart_delay{};  // the current backoff; 0: not restarted yet
  };
  Process& process(Child child) { return processes_[static_cast<std::size_t>(child)]; }
  // Starts the child.
  void start_child(Instant now, Child, Outbox&);
  // Returns false if the child will not be restarted.
  bool schedule_restart(Instant now, Child, End, Outbox&);
  void on_daemon_ended(Instant now, End, Outbox&);
  void on_app_ended(Instant now, End, Outbox&);
  void stop_daemon(Instant now, Phase, Outbox&);
  void stop_app(Instant now, Outbox&);
  void escalate_shutdown(Instant now, Outbox&);
  void exit_supervisor(Outbox&);

  Settings settings_;
  Phase phase_ = Phase::running;
  Instant deadline_ = never;  // when the current phase times out
  std::array<Process, 2> processes_;
  std::optional<int> exit_code_;
};

}  // namespace ringside::run

#include "daemon/run/run.hpp"

#include <poll.h>
#include <sys/prctl.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <optional>

namespace ringside::run {
namespace {

using namespace std::chrono_literals;

// For the processes of a killed app to end and be collected by their parent.
constexpr auto group_end_time = 1s;

// Signals that end both in order, and others that are passed on.
constexpr std::array handled_signals{SIGCHLD, SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2, SIGWINCH};

class Runner {
 public:
  Runner(const Command& daemon, const Command& app, const Supervisor::Settings& settings, Slot* slot,
         std::ostream& err)
      : daemon_command_(daemon), app_command_(app), supervisor_(settings), slot_(slot), err_(err) {}

  int run() {
    const Descriptor signals = take_signals(handled_signals);
    // Orphans of the app become children of this process, so that they end with the app and are collected.
    ::prctl(PR_SET_CHILD_SUBREAPER, 1);
    step(&Supervisor::start);
    while (!code_) wait(signals);
    if (app_ != 0) signal_group(app_, SIGKILL);
    return *code_;
  }

 private:
  void wait(const Descriptor& signals) {
    std::array<pollfd, 2> sources{pollfd{signals.get(), POLLIN, 0},
                                  {slot_ == nullptr ? -1 : slot_->watch(), POLLIN, 0}};
    poll_until(sources, std::min(supervisor_.next_deadline(), group_deadline_));
    if (sources[0].revents != 0)
      read_signals(signals, std::bind_front(&Runner::on_end, this),
                   [this](int number) { step(&Supervisor::on_signal, number); });
    if (sources[1].revents != 0) {
      slot_->drain_watch();
      slot_->write_seeds(slot_->instances());
    }
    if (group_deadline_ <= Clock::now()) app_is_gone();
    if (supervisor_.next_deadline() <= Clock::now()) step(&Supervisor::on_deadline);
  }

  void on_end(pid_t pid, End end) {
    if (pid == daemon_) {
      daemon_ = 0;
      step(&Supervisor::on_ended, Child::daemon, end);
    } else if (pid == app_) {
      app_end_ = end;
    }
    if (app_end_) end_of_app();
  }

  // The app has ended when all processes of its group have: a shell that gets SIGTERM does not wait for the
  // program that it runs. Processes that have not been told to end are killed.
  void end_of_app() {
    if (!group_lives(app_)) return app_is_gone();
    if (!app_stopping_) kill_app();
    if (app_killed_ && group_deadline_ == never) group_deadline_ = Clock::now() + group_end_time;
  }

  void kill_app() {
    app_stopping_ = app_killed_ = true;
    signal_group(app_, SIGKILL);
  }

  void app_is_gone() {
    app_ = 0;
    group_deadline_ = never;
    const End end = *app_end_;
    app_end_.reset();
    step(&Supervisor::on_ended, Child::app, end);
  }

  // Passes one input to the supervisor, and performs the actions that it returns.
  void step(auto input, auto... values) {
    Outbox out;
    (supervisor_.*input)(Clock::now(), values..., out);
    for (const Action& action : out) std::visit([this](const auto& each) { this->perform(each); }, action);
  }

  void perform(const Start& start) {
    const bool is_daemon = start.child == Child::daemon;
    const Command& command = is_daemon ? daemon_command_ : app_command_;
    const auto started = start_process(command);
    if (!started) {
      perform(Say{command.words.front() + " cannot be started: " + started.error().message()});
      return step(&Supervisor::on_ended, start.child, End{code_of(started.error()), false});
    }
    (is_daemon ? daemon_ : app_) = *started;
    if (!is_daemon) app_stopping_ = app_killed_ = false;
  }

  void perform(const Signal& signal) {
    if (signal.child == Child::daemon) {
      if (daemon_ != 0) ::kill(daemon_, signal.number);
      return;
    }
    if (app_ == 0) return;
    if (signal.number == SIGKILL) {
      kill_app();
      if (app_end_) end_of_app();
      return;
    }
    app_stopping_ = app_stopping_ || signal.number == SIGTERM;
    ::kill(signal.number == SIGTERM ? -app_ : app_, signal.number);  // SIGTERM goes to the whole group
  }

  void perform(const Say& say) { err_ << "ringside: " << say.text << "\n" << std::flush; }

  void perform(const Exit& exit) { code_ = exit.code; }

  const Command& daemon_command_;
  const Command& app_command_;
  Supervisor supervisor_;
  Slot* slot_;
  std::ostream& err_;
  pid_t daemon_ = 0, app_ = 0;
  bool app_stopping_ = false;  // the app was told to exit
  bool app_killed_ = false;
  std::optional<End> app_end_;  // of its first process, while others of its group live
  // A dead process belongs to the group until its parent collects it. The parent may be another process, so
  // the wait is limited.
  Instant group_deadline_ = never;
  std::optional<int> code_;
};

}  // namespace

int run_both(const Command& daemon, const Command& app, const Supervisor::Settings& settings, Slot* slot,
             std::ostream& err) {
  return Runner(daemon, app, settings, slot, err).run();
}

}  // namespace ringside::run

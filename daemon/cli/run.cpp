// `ringside run` starts an app together with its daemon, and supervises both.
//
// Each instance of an app on this machine holds a slot: a numbered lock file that determines its name and
// ports, and through which the other instances find it.
#include <sys/prctl.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <filesystem>

#include "daemon/base/joined.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/cli/cli.hpp"
#include "daemon/config/about.hpp"
#include "daemon/run/group_guard.hpp"
#include "daemon/run/process.hpp"
#include "daemon/run/slots.hpp"
#include "daemon/security/secret.hpp"

namespace ringside::cli {
namespace {

using run::Child;

// How long to wait for the processes of a killed app to end and be reaped by their parents.
constexpr auto group_end_time = std::chrono::seconds(1);

// SIGTERM and SIGINT stop the daemon and then the app. The other signals, except SIGCHLD, are forwarded to a
// child. gunicorn and Puma use SIGTTIN and SIGTTOU to change their number of workers. Other apps are
// suspended by those two signals, and need SIGCONT to resume.
constexpr std::array supervised_signals{SIGCHLD, SIGTERM,  SIGINT,  SIGHUP,  SIGQUIT, SIGUSR1,
                                        SIGUSR2, SIGWINCH, SIGTTIN, SIGTTOU, SIGCONT};

// Starts and signals the daemon and the app, as directed by run::Supervisor. Can run as PID 1 of a container.
// If `slot` is not null, it also rewrites the daemon's seed file whenever this machine's other instances
// change.
class Runner {
 public:
  Runner(const run::Command& daemon, const run::Command& app, const run::Supervisor::Settings& settings,
         run::Slot* slot, std::ostream& err)
      : daemon_command_(daemon), app_command_(app), supervisor_(settings), slot_(slot), err_(err) {}

  // Returns when daemon and app have ended. The result is the app's exit code, 128 + n if signal n ended the
  // app, 126 or 127 if the app could not be started, or 125 if the daemon failed.
  int supervise() {
    const run::Descriptor signals = run::open_signal_fd(supervised_signals);
    // Adopts the app's orphaned processes, so that this process can end them with the app and reap them.
    ::prctl(PR_SET_CHILD_SUBREAPER, 1);
    // The guard kills the app's process group if this process is killed. It needs the slot's lock, which the
    // daemon also inherits. PID 1 needs no guard, because its exit kills the whole container.
    if (daemon_command_.inherited >= 0 && ::getpid() != 1) guard_.emplace(daemon_command_.inherited);
    step_supervisor(&run::Supervisor::start);
    while (!exit_code_) wait(signals);
    if (app_pid_ != 0) run::signal_group(app_pid_, SIGKILL);
    return *exit_code_;
  }

 private:
  void wait(const run::Descriptor& signals) {
    std::array<pollfd, 2> sources{pollfd{signals.get(), POLLIN, 0},
                                  {slot_ == nullptr ? -1 : slot_->watch(), POLLIN, 0}};
    run::poll_until(sources, std::min(supervisor_.next_deadline(), group_deadline_));
    if (sources[0].revents != 0)
      run::read_signals(signals, std::bind_front(&Runner::on_process_exit, this),
                        [this](int number) { step_supervisor(&run::Supervisor::on_signal, number); });
    if (sources[1].revents != 0) {
      slot_->drain_watch();
      slot_->write_seeds();
    }
    if (group_deadline_ <= Clock::now()) report_app_exit();
    if (supervisor_.next_deadline() <= Clock::now()) step_supervisor(&run::Supervisor::on_deadline);
  }

  void on_process_exit(pid_t pid, run::End end) {
    if (pid == daemon_pid_) {
      daemon_pid_ = 0;
      step_supervisor(&run::Supervisor::on_ended, Child::daemon, end);
    } else if (pid == app_pid_) {
      app_end_ = end;
    }
    if (app_end_) await_app_group();
  }

  // Called once the app's first process has ended. Waits for the rest of its group, because a shell that gets
  // SIGTERM does not wait for its child. If the app was not told to exit, the rest of the group is killed.
  void await_app_group() {
    if (!run::is_group_alive(app_pid_)) return report_app_exit();
    if (!app_stopping_) kill_app();
    if (app_killed_ && group_deadline_ == never) group_deadline_ = Clock::now() + group_end_time;
  }

  void kill_app() {
    app_stopping_ = app_killed_ = true;
    run::signal_group(app_pid_, SIGKILL);
  }

  void report_app_exit() {
    app_pid_ = 0;
    if (guard_) guard_->watch(0);
    group_deadline_ = never;
    step_supervisor(&run::Supervisor::on_ended, Child::app, *std::exchange(app_end_, std::nullopt));
  }

  // Passes one input to the supervisor, and performs the actions that it returns.
  void step_supervisor(auto input, auto... values) {
    run::Outbox out;
    (supervisor_.*input)(Clock::now(), values..., out);
    for (const run::Action& action : out)
      std::visit([this](const auto& each) { this->perform(each); }, action);
  }

  void perform(const run::Start& start) {
    const bool is_daemon = start.child == Child::daemon;
    const run::Command& command = is_daemon ? daemon_command_ : app_command_;
    const auto started = run::start_process(command);
    if (!started) {
      perform(run::Say{command.words.front() + " cannot be started: " + started.error().message()});
      return step_supervisor(&run::Supervisor::on_ended, start.child,
                             run::End{run::code_of(started.error()), false});
    }
    (is_daemon ? daemon_pid_ : app_pid_) = *started;
    if (is_daemon) return;
    app_stopping_ = app_killed_ = false;
    if (guard_) guard_->watch(app_pid_);
  }

  void perform(const run::Signal& signal) {
    if (signal.child == Child::daemon && daemon_pid_ != 0) ::kill(daemon_pid_, signal.number);
    if (signal.child == Child::daemon || app_pid_ == 0) return;
    if (signal.number == SIGKILL) {
      kill_app();
      if (app_end_) await_app_group();
      return;
    }
    app_stopping_ = app_stopping_ || signal.number == SIGTERM;
    ::kill(signal.number == SIGTERM ? -app_pid_ : app_pid_,
           signal.number);  // SIGTERM goes to the whole group
  }

  void perform(const run::Say& say) { err_ << "ringside: " << say.text << "\n" << std::flush; }

  void perform(const run::Exit& exit) { exit_code_ = exit.code; }

  const run::Command& daemon_command_;
  const run::Command& app_command_;
  run::Supervisor supervisor_;
  run::Slot* slot_;
  std::ostream& err_;
  std::optional<run::GroupGuard> guard_;
  pid_t daemon_pid_ = 0, app_pid_ = 0;
  bool app_stopping_ = false;  // the app was told to exit
  bool app_killed_ = false;
  std::optional<run::End> app_end_;  // exit status of the app's first process, kept until its group ends
  // When to stop waiting for a killed app's process group to disappear. A deadline is needed because a zombie
  // stays in the group until its parent reaps it, and that parent may not be this process.
  Instant group_deadline_ = never;
  std::optional<int> exit_code_;
};

std::string short_hash(const std::string& text) {
  const auto digest = security::sha256(text);
  return security::hex(std::span(digest).first<4>());
}

// Returns the app id, and the group name by which this machine's instances find each other. Both are `app_id`
// if that is set. Otherwise both are the current folder's name, and the group name adds a hash of the path.
// With a database, the URL identifies the app instead, because each release may have a folder of its own. The
// id is then empty, and instances with the same URL share a group, so that they get different names.
std::pair<std::string, std::string> app_id_and_group(const std::string& app_id,
                                                     const config::Config& config) {
  if (!app_id.empty()) return {app_id, app_id};
  if (config::has_database(config)) return {"", "postgres-" + short_hash(config.state.store)};
  std::error_code ignored;
  const auto folder = std::filesystem::current_path(ignored);
  const std::string id = run::app_id_of_folder(folder.filename().string());
  return {id, id + "-" + short_hash(folder.string())};
}

void print_start_message(const Context& cli, const std::string& app_id, const run::Plan& plan,
                         const config::Loaded& loaded, const run::Slot* slot) {
  // plan.peer is the address that local instances dial, so it has the right port but never a wildcard host.
  std::string peer = loaded.config.listen.peer;
  if (!run::is_set(loaded, "listen.peer"))
    peer = peer.substr(0, peer.rfind(':')) + plan.peer.substr(plan.peer.rfind(':'));
  cli.err << "ringside: " << plan.name << (app_id.empty() ? "" : ", an instance of " + app_id) << "; API "
          << plan.api << ", peers " << peer << ", app " << plan.app << plan.note << "\n";
  if (slot != nullptr) {
    std::string others;
    for (const auto& instance : slot->instances())
      if (instance.slot != slot->number())
        others += (others.empty() ? "" : ", ") + instance.name + " (" + instance.peer + ")";
    cli.err << "ringside: other instances of " << app_id
            << " on this machine: " << (others.empty() ? "none yet" : others) << "\n";
  }
  if (!plan.ui.empty()) cli.err << "ringside: web UI: " << plan.ui << "\n";
  if (!plan.ingress.empty()) cli.err << "ringside: ingress: " << joined(plan.ingress, ", ") << "\n";
  cli.err << "ringside: to see who owns a key: ringside lookup KEY --addr " << plan.api << "\n" << std::flush;
}

}  // namespace

void run_with_app(const Context& cli) {
  if (cli.command.empty())
    throw Stop(
        usage,
        "missing argument; usage: ringside run [FLAGS] -- CMD..., e.g. ringside run -- python3 app.py");
  const config::Loaded loaded = load_settings(cli, cli.rest);
  const auto [id, group] =
      app_id_and_group(cli.get("--app-id").value_or(loaded.config.app.id), loaded.config);
  if (id.starts_with('.') || run::as_name(id, limits::name_bytes) != id)
    throw Stop(usage,
               "--app-id takes 1 to 63 letters, digits, '.', '_' or '-', not beginning with a dot, not '" +
                   id + "'");

  // Slot::take() fails if no file can be written, as in some containers. The node still runs, but does not
  // find the other instances on this machine and gets no default node.data_dir.
  auto slot = run::Slot::take(cli.environment, group);
  std::string data_dir;
  if (!slot) {
    if (run::is_local_cluster(loaded))
      cli.err << "ringside: cannot discover other instances on this machine: " << slot.error() << "\n";
  } else if (!run::is_set(loaded, "node.data_dir")) {
    const auto folder = run::state_folder(cli.environment, group, slot->number());
    if (folder)
      data_dir = *folder;
    else
      cli.err << "ringside: cannot save data for the next start: " << folder.error() << "\n";
  }
  // The other instances on this machine are the seeds, unless the user has set seeds or a database.
  run::Slot* const seed_slot = slot && run::is_local_cluster(loaded) ? &*slot : nullptr;
  const auto is_free = [&](std::uint16_t port) {
    return run::port_is_free(port) && (!slot || slot->reserve(port));
  };
  const auto plan = plan_instance(
      {cli.rest, loaded, cli.environment, id, group, run::host_name(), slot ? slot->number() : 1,
       seed_slot != nullptr ? seed_slot->seeds_file() : "", data_dir},
      {is_free, run::free_port});
  const run::Command app{value_of(run::app_command(cli.command, plan)), plan.app_environment, SIGTERM};
  if (slot) slot->announce(plan.name, seed_slot != nullptr ? plan.peer : "", plan.api);
  if (seed_slot != nullptr) seed_slot->write_seeds();
  print_start_message(cli, id, plan, loaded, seed_slot);

  // If this process is killed, the app dies too. The daemon then gets SIGQUIT, so that it leaves without
  // draining and frees its ports.
  run::Command daemon{{run::own_executable_path(), "agent"}, cli.environment, SIGQUIT};
  if (slot) daemon.inherited = slot->daemon_lock();
  daemon.words.insert(daemon.words.end(), plan.daemon_arguments.begin(), plan.daemon_arguments.end());
  const run::Supervisor::Settings settings{cli.has("--restart"), loaded.config.drain.timeout,
                                           loaded.config.app.grace};
  throw Stop(Exit{Runner(daemon, app, settings, seed_slot, cli.err).supervise()});
}

}  // namespace ringside::cli

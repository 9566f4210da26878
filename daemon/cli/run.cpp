// run: an app together with its daemon.
#include "daemon/run/run.hpp"

#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <span>

#include "daemon/base/limits.hpp"
#include "daemon/cli/cli.hpp"
#include "daemon/run/plan.hpp"
#include "daemon/run/ports.hpp"
#include "daemon/run/slots.hpp"
#include "daemon/security/secret.hpp"

namespace ringside::cli {
namespace {

// The instances on this machine that discover each other: those with the same app-id or, without one, those
// started in the same folder. `group` distinguishes folders of the same name by their paths.
struct InstanceGroup {
  std::string app_id, group;
};

InstanceGroup group_of(const std::string& app_id) {
  if (!app_id.empty()) return {app_id, app_id};
  std::error_code ignored;
  const auto folder = std::filesystem::current_path(ignored);
  const std::string id = run::app_id_of_folder(folder.filename().string());
  const auto digest = security::sha256(folder.string());
  return {id, id + "-" + security::hex(std::span(digest).first<4>())};
}

void print_start(Terminal& terminal, const std::string& app_id, const run::Plan& plan,
                 const run::Slot* slot) {
  terminal.err << "ringside: " << plan.name << ", an instance of " << app_id << "; API " << plan.api
               << ", peers " << plan.peer << ", app " << plan.app
               << (plan.dapr.empty() ? "" : ", for Dapr's SDKs " + plan.dapr) << "\n";
  if (slot != nullptr) {
    std::string others;
    for (const auto& instance : slot->instances())
      if (instance.slot != slot->number())
        others += (others.empty() ? "" : ", ") + instance.name + " (" + instance.peer + ")";
    terminal.err << "ringside: other instances of " << app_id
                 << " on this machine: " << (others.empty() ? "none yet" : others) << "\n";
  }
  terminal.err << "ringside: to see who owns a key: ringside lookup KEY --addr " << plan.api << "\n"
               << std::flush;
}

}  // namespace

int run_with_app(Terminal& terminal, const Arguments& arguments) {
  if (arguments.command.empty())
    throw Stop(
        usage,
        "missing argument; usage: ringside run [FLAGS] -- CMD..., e.g. ringside run -- python3 app.py");
  const config::Loaded loaded = load_settings(terminal, arguments.rest);
  const auto [id, group] = group_of(arguments.get("--app-id").value_or(loaded.config.app.id));
  if (id.empty() || id.front() == '.' || run::as_name(id, limits::name_bytes) != id)
    throw Stop(usage,
               "--app-id takes 1 to 63 letters, digits, '.', '_' or '-', not beginning with a dot, not '" +
                   id + "'");

  // Where no file can be written, as in some containers, instances on this machine do not find each other and
  // nothing is stored. Everything else works.
  auto slot = run::Slot::take(terminal.environment, group);
  std::string data_dir;
  if (!slot) {
    terminal.err << "ringside: other instances on this machine are not found: " << slot.error() << "\n";
  } else if (run::uses_slot_folder(loaded)) {
    const auto folder = run::state_folder(terminal.environment, group, slot->number());
    if (folder)
      data_dir = *folder;
    else
      terminal.err << "ringside: nothing is stored for the next start: " << folder.error() << "\n";
  }
  run::Slot* const found_by = slot && run::uses_local_seeds(loaded) ? &*slot : nullptr;
  const auto is_free = [&](std::uint16_t port) {
    return run::port_is_free(port) && (!slot || slot->reserve(port));
  };
  const auto plan = value_of(
      run::make_plan({arguments.rest, loaded, terminal.environment, id, group, run::host_name(),
                      slot ? slot->number() : 1, found_by != nullptr ? found_by->seeds_file() : "", data_dir},
                     {is_free, run::free_port}));
  if (slot) slot->announce({0, plan.name, found_by != nullptr ? plan.peer : "", plan.api, ::getpid()});
  if (found_by != nullptr) found_by->write_seeds(found_by->instances());
  print_start(terminal, id, plan, found_by);

  run::Command daemon{{run::own_program(), "agent"}, terminal.environment, SIGTERM};
  daemon.words.insert(daemon.words.end(), plan.daemon_arguments.begin(), plan.daemon_arguments.end());
  const run::Command app{arguments.command, plan.app_environment, SIGTERM};
  const config::Config& config = loaded.config;
  return run::run_both(daemon, app, {arguments.has("--restart"), config.drain.timeout, config.app.grace},
                       found_by, terminal.err);
}

}  // namespace ringside::cli

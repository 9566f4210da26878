#include "daemon/app/running_config.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "daemon/base/joined.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/config/about.hpp"
#include "daemon/config/show.hpp"
#include "daemon/config/sources.hpp"
#include "daemon/obs/access_log.hpp"
#include "daemon/run/plan.hpp"
#include "daemon/run/process.hpp"

namespace ringside::app {
namespace {

using obs::Level;

constexpr std::string_view file_change_trigger = "file change";

// Sets the log level. Calls `log_change` while the more verbose of the old and new levels is active, so that
// its lines appear.
void change_log_level(Level level, const auto& log_change) {
  obs::set_log_level(std::min(level, obs::log_level()));
  log_change();
  obs::set_log_level(level);
}

void set_default_node_name(config::Config& config) {
  if (config.node.name.empty()) config.node.name = run::as_name(run::host_name(), limits::name_bytes);
}

std::vector<std::string> problem_lines(std::span<const config::Problem> problems) {
  std::vector<std::string> all;
  for (const auto& problem : problems) all.push_back(config::render_problem(problem));
  return all;
}

// Returns an error if a reload changes ring.points or node.weight to a value that the Ringpop node `peer`
// does not support; else "". The operator thus learns of the conflict before a restart applies the value.
std::string check_ringpop_members(const config::Config& present, const config::Config& wanted,
                                  const std::string& peer) {
  const bool points =
      wanted.ring.points != present.ring.points && wanted.ring.points != limits::ringpop_points;
  const bool weight = wanted.node.weight != present.node.weight && wanted.node.weight != 1;
  if (peer.empty() || (!points && !weight)) return "";
  const std::string what = points ? "ring.points: " + std::to_string(wanted.ring.points)
                                  : "node.weight: " + std::to_string(wanted.node.weight);
  return what + " conflicts with the member at " + peer + ", a Ringpop node, which has " +
         (points ? "100 points per member" : "no weights") +
         ": the two would disagree on the owners of keys; leave it at " + (points ? "100" : "1") +
         " as long as Ringpop nodes are members";
}

bool has_settings_of_file(const config::Loaded& loaded) {
  return std::ranges::count(loaded.origins, config::Source::file, &config::Origin::source) > 0;
}

// Returns an error if none of the current cluster keys is among the new ones, and "" otherwise. Members
// notice a changed file at different times (up to a minute apart in Kubernetes), and without a common key
// they could not reach each other in the meantime.
std::string check_common_key(const std::vector<std::string>& in_force, const Secrets& wanted) {
  if (in_force.empty()) return "";
  const auto ids = wanted.keyring ? wanted.keyring->ids() : std::vector<std::string>();
  if (std::ranges::find_first_of(ids, in_force) != ids.end()) return "";
  return "security.cluster_key_file: none of the current keys remains, so this member would lose contact "
         "with the others; add the new key as a second line first, or force the change with `ringside "
         "reload`";
}

}  // namespace

obs::Level log_level(config::LogLevel level) noexcept {
  static constexpr std::array levels{Level::trace, Level::debug, Level::info, Level::warn, Level::error};
  return levels[static_cast<std::size_t>(level)];
}

RunningConfig::RunningConfig(boost::asio::io_context& io, Sources sources, config::Loaded at_start,
                             ConfigUser& user)
    : sources_(std::move(sources)),
      in_force_(std::move(at_start)),
      user_(user),
      file_watch_(io,
                  [this] { start_reload(std::string(file_change_trigger), [](const api::Response&) {}); }),
      blocking_work_(io) {
  set_default_node_name(in_force_.config);
}

Result<void, std::string> RunningConfig::open_secrets(net::FileStamps files) {
  files.merge(net::stamps_of(config::secret_files(in_force_.config)));
  file_watch_.follow(std::move(files));
  auto secrets = read_secrets(in_force_.config);
  if (!secrets) return std::move(secrets).error();
  install_secrets(std::move(*secrets));
  return {};
}

void RunningConfig::reload(std::string trigger, api::Reply reply) {
  obs::reopen_access_log();
  obs::log(Level::info, "logs_reopened");
  start_reload(std::move(trigger), std::move(reply));
}

void RunningConfig::start_reload(std::string trigger, api::Reply reply) {
  blocking_work_.run(
      [this] {
        return ReloadInputs{in_force_, user_.ringpop_member(),
                            secrets_.keyring ? secrets_.keyring->ids() : std::vector<std::string>()};
      },
      [sources = sources_, trigger](const ReloadInputs& now) {
        net::FileStamps files;
        auto result = read_new_config(sources, now, trigger, files);
        return std::pair(std::move(result), std::move(files));
      },
      [this, trigger, reply = std::move(reply)](std::pair<Result<NewConfig, Errors>, net::FileStamps> done) {
        auto& [result, files] = done;
        file_watch_.follow(std::move(files));
        reply(result ? apply_reload(trigger, std::move(*result))
                     : refuse_reload(trigger, std::move(result).error()));
      });
}

Result<RunningConfig::NewConfig, RunningConfig::Errors> RunningConfig::read_new_config(
    const Sources& sources, const ReloadInputs& now, std::string_view trigger, net::FileStamps& files) {
  const std::string file = config::file_of(sources.arguments);
  files = net::stamps_of(std::span(&file, 1));
  files.merge(net::stamps_of(config::secret_files(now.in_force.config)));
  const bool is_automatic = trigger == file_change_trigger;
  auto wanted = config::load(sources.arguments, sources.environment, sources.read_file);
  if (!wanted) return problem_lines(wanted.error());
  // A file without settings is valid, but `generate > file` also leaves the file empty until it has finished.
  if (is_automatic && has_settings_of_file(now.in_force) && !has_settings_of_file(*wanted))
    return Errors{file + " has no settings; if that is intended, force the change with `ringside reload`"};
  set_default_node_name(wanted->config);
  if (auto wrong = check_ringpop_members(now.in_force.config, wanted->config, now.ringpop_member);
      !wrong.empty())
    return Errors{std::move(wrong)};
  auto merged = config::with_reloadable_options(now.in_force, *wanted);
  if (!merged) return problem_lines(merged.error());
  files.merge(net::stamps_of(config::secret_files(merged->config)));
  auto secrets = read_secrets(merged->config);
  if (secrets && is_automatic)
    if (auto wrong = check_common_key(now.key_ids, *secrets); !wrong.empty()) secrets = std::move(wrong);
  if (!secrets) {
    obs::log(
        Level::error, "secrets_not_reloaded",
        {{"by", trigger}, {"cause", secrets.error()}, {"meaning", "the previous secrets remain in effect"}});
    return Errors{std::move(secrets).error()};
  }
  return NewConfig{std::move(*wanted), std::move(*merged), std::move(*secrets)};
}

api::Response RunningConfig::refuse_reload(std::string_view trigger, Errors errors) {
  for (const std::string& error : errors)
    obs::log(
        Level::error, "not_reloaded",
        {{"by", trigger}, {"cause", error}, {"meaning", "the previous configuration remains in effect"}});
  user_.show_reload_error(errors.front());
  return api::not_reloaded_answer(std::move(errors));
}

// Applies a reloaded configuration. Open connections are kept; new connections use the new secrets.
api::Response RunningConfig::apply_reload(std::string_view trigger, NewConfig read) {
  std::vector<api::SettingChange> applied, waiting;
  for (const auto& change : config::changes(in_force_, read.wanted))
    (change.option->live ? applied : waiting)
        .push_back({std::string(change.option->path), change.from, change.to, change.origin});
  in_force_ = std::move(read.merged);
  install_secrets(std::move(read.secrets));
  user_.show_config(in_force_.config);
  user_.show_reload_error("");
  change_log_level(log_level(in_force_.config.observability.log.level), [&] {
    obs::log(Level::info, "secrets_reloaded", {{"by", trigger}});
    for (const auto& change : applied)
      obs::log(
          Level::info, "setting_applied",
          {{"option", change.option}, {"from", change.from}, {"to", change.to}, {"origin", change.origin}});
    for (const auto& change : waiting)
      obs::log(Level::warn, "setting_needs_restart",
               {{"option", change.option},
                {"in_force", change.from},
                {"configured", change.to},
                {"origin", change.origin}});
    obs::log(Level::info, "reloaded",
             {{"by", trigger},
              {"applied", std::uint64_t{applied.size()}},
              {"needs_restart", std::uint64_t{waiting.size()}}});
  });
  for (auto& change : applied) {
    if (const auto earlier = unreported_changes_.extract(change.option)) change.from = earlier.mapped().from;
    if (change.from != change.to) unreported_changes_.emplace(change.option, change);
  }
  if (trigger == file_change_trigger) return {};
  applied.clear();
  for (const config::Option& option : config::options())
    if (auto change = unreported_changes_.extract(std::string(option.path)))
      applied.push_back(std::move(change.mapped()));
  return api::reloaded_answer(applied, waiting);
}

api::Response RunningConfig::set_log_level(obs::Level level) {
  const Level before = obs::log_level();
  change_log_level(level, [&] {
    obs::log(Level::info, "log_level_set", {{"from", obs::to_string(before)}, {"to", obs::to_string(level)}});
  });
  const auto* option = config::find_option("observability.log.level");
  static_cast<void>(config::assign(*option, in_force_.config, std::string(obs::to_string(level))));
  user_.show_config(in_force_.config);
  return api::log_level_answer(level, before);
}

Result<config::AppSettings, std::vector<std::string>> RunningConfig::read_app(
    const api::AppOverrides& overrides) const {
  config::Loaded wanted = in_force_;
  std::vector<std::string> errors;
  for (const auto& [path, text] : overrides.settings) {
    const auto* option = config::find_option(path);
    if (auto wrong = config::assign(*option, wanted.config, text)) errors.push_back(path + ": " + *wrong);
    wanted.origins[static_cast<std::size_t>(option - config::options().data())] = {config::Source::flag,
                                                                                   "PUT /v1/app"};
  }
  if (!errors.empty()) return errors;
  if (const auto clashes = config::find_conflicts(wanted, {}); !clashes.empty())
    return problem_lines(clashes);
  return wanted.config.app;
}

void RunningConfig::install_secrets(Secrets secrets) {
  secrets_ = std::move(secrets);
  delete_outdated_keyring(secrets_);
  user_.use_secrets(secrets_);
}

void RunningConfig::change_keys(const api::KeyringCommand& command, std::function<void(KeyIds)> answer) {
  const auto done = [this, answer = std::move(answer)](Result<Secrets, std::string> changed) {
    if (!changed) return answer(std::move(changed).error());
    const auto ids = changed->keyring->ids();
    if (ids == secrets_.keyring->ids()) return answer(ids);
    install_secrets(std::move(*changed));
    obs::log(Level::info, "keyring_changed", {{"dials_with", ids.front()}, {"accepts", joined(ids, ",")}});
    answer(ids);
  };
  blocking_work_.run([this] { return std::pair(in_force_.config, secrets_); },
                     [command](const auto& now) { return change_keyring(now.first, now.second, command); },
                     done);
}

}  // namespace ringside::app

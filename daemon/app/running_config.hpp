// Holds the options and secrets that a running daemon currently uses, and reloads them. A reload reads the
// file, the environment and the flags as at startup, and is rejected as a whole if there is any error.
// Options with Option::live apply immediately, while the others need a restart. A change to any of the files
// triggers a reload. This code runs on the main thread, but a reload reads its files on another thread,
// because they may be pipes or on a slow disk.
#pragma once

#include <boost/asio/io_context.hpp>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/api/admin.hpp"
#include "daemon/api/answers.hpp"
#include "daemon/app/secrets.hpp"
#include "daemon/config/load.hpp"
#include "daemon/net/blocking_work.hpp"
#include "daemon/net/file_watch.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::app {

[[nodiscard]] obs::Level log_level(config::LogLevel) noexcept;

// The interface through which RunningConfig applies changes to the rest of the daemon.
class ConfigUser {
 public:
  virtual void use_secrets(const Secrets&) = 0;
  // These two publish the configuration and the last reload's error, for the API to report.
  virtual void show_config(const config::Config& in_force) = 0;
  virtual void show_reload_error(std::string error) = 0;  // empty: the last reload succeeded
  // The address of a member that runs Ringpop and is in the ring; empty: there is none.
  [[nodiscard]] virtual std::string ringpop_member() const = 0;

 protected:
  ~ConfigUser() = default;
};

class RunningConfig final : public api::Configuration {
 public:
  struct Sources {
    std::vector<std::string> arguments;
    config::Environment environment;
    config::FileReader read_file;
  };
  // If `at_start` has no node.name, the host name is used.
  RunningConfig(boost::asio::io_context&, Sources, config::Loaded at_start, ConfigUser&);

  // Reads the secrets at startup, using blocking I/O, and starts watching their files. `files` holds the
  // configuration file's stamp (the metadata by which a change is detected) from before it was loaded. The
  // error is one sentence.
  [[nodiscard]] Result<void, std::string> open_secrets(net::FileStamps files);

  // Reloads the configuration. Also reopens the log files, which may have been rotated.
  void reload(std::string trigger, api::Reply) override;
  [[nodiscard]] api::Response set_log_level(obs::Level) override;
  // Returns the configured app settings with the overrides applied, or one line for each error.
  [[nodiscard]] Result<config::AppSettings, std::vector<std::string>> read_app(
      const api::AppOverrides&) const override;
  // Runs a `ringside keyring` command, and calls back with the ids of the cluster keys.
  void change_keys(const api::KeyringCommand&, std::function<void(KeyIds)>) override;

  [[nodiscard]] const config::Config& in_force() const noexcept { return in_force_.config; }
  [[nodiscard]] const Secrets& secrets() const noexcept { return secrets_; }

 private:
  struct ReloadInputs {  // the inputs of read_new_config(), copied because it runs on another thread
    config::Loaded in_force;
    std::string ringpop_member;
    std::vector<std::string> key_ids;  // ids of the current cluster keys
  };
  // The result of read_new_config().
  struct NewConfig {
    config::Loaded wanted;  // from file, environment and flags
    config::Loaded merged;  // `wanted`, but options that need a restart keep their current values
    Secrets secrets;
  };
  using Errors = std::vector<std::string>;
  void start_reload(std::string trigger, api::Reply);
  // Reads and validates the new configuration and its secrets. Adds the files that it needs to `files`, even
  // if it fails. May run on any thread.
  [[nodiscard]] static Result<NewConfig, Errors> read_new_config(const Sources&, const ReloadInputs&,
                                                                 std::string_view trigger,
                                                                 net::FileStamps& files);
  api::Response apply_reload(std::string_view trigger, NewConfig);
  api::Response refuse_reload(std::string_view trigger, Errors);
  void install_secrets(Secrets);  // puts these secrets in force

  Sources sources_;
  config::Loaded in_force_;
  Secrets secrets_;
  ConfigUser& user_;
  // Changes that have been applied but not yet reported to a caller of reload(), by option. The file watcher
  // often picks up an edit before its author asks for a reload.
  std::map<std::string, api::SettingChange> unreported_changes_;
  net::FileWatch file_watch_;
  net::BlockingWork blocking_work_;
};

}  // namespace ringside::app

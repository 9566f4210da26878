// Works out what `ringside run` starts: the daemon's flags and the app's environment. Does no I/O itself, and
// finds free ports through the callbacks in `Ports`.
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/result.hpp"
#include "daemon/config/load.hpp"

namespace ringside::run {

struct Ports {
  std::function<bool(std::uint16_t)> is_free;
  // Returns some free port, or 0 if there is none.
  std::function<std::uint16_t()> any;
};

struct Plan {
  std::string name;                  // the daemon's member name
  std::string api;                   // the API's URL for RINGSIDE_ADDR: http://127.0.0.1:7600 or unix:///path
  std::string peer;                  // the peer listener's host:port, for other instances on this machine
  std::string app;                   // the app's address
  std::string ui;                    // the web UI's URL; empty: the API only listens on unix sockets
  std::vector<std::string> ingress;  // the URLs of listen.ingress
  std::string note;                  // extra text for the message that `ringside run` prints at start
  std::vector<std::string> daemon_arguments;  // the arguments that follow `ringside agent`
  config::Environment app_environment;
  std::set<std::uint16_t> spare_ports;  // ports from Ports::any that the plan already uses

  // Adds the flag as one argument, flag=value, since the value may begin with a dash.
  void add_flag(const std::string& flag, const std::string& value) {
    daemon_arguments.push_back(flag + "=" + value);
  }
  std::uint16_t choose_port(const Ports&, int wanted = 0);  // `wanted` if not 0 and free, else any port
};

struct PlanInput {
  std::span<const std::string> arguments;  // flags of `ringside agent`, as they were given
  const config::Loaded& loaded;            // the settings from `arguments` and the environment
  const config::Environment& environment;
  std::string app_id;      // empty: the app has no id
  std::string group;       // the cluster name shared by the local instances
  std::string host;        // the host's name
  int slot = 1;            // this instance's number on this machine, from 1
  std::string seeds_file;  // file with the other instances' addresses; may be empty
  std::string data_dir{};  // this instance's node.data_dir; may be empty
};

// Keeps the options that the user has set, and derives the rest from the slot. For example, slot 2 gets the
// name HOST-2 and the ports 7602 and 7603, or any free ports if those two are in use. The error is one
// sentence.
[[nodiscard]] Result<Plan, std::string> make_plan(const PlanInput&, const Ports&);

// Replaces each {port} in the app's command with the app's port. ${port} is left alone, because it is a shell
// variable. The error is one sentence.
[[nodiscard]] Result<std::vector<std::string>, std::string> app_command(std::vector<std::string> words,
                                                                        const Plan&);

[[nodiscard]] bool is_set(const config::Loaded&, std::string_view path);  // whether the user set the option
// Whether the cluster consists of the instances on this machine, as neither seeds nor a database lead to others.
[[nodiscard]] bool is_local_cluster(const config::Loaded&);

// Makes a valid member name or app-id of at most `most` characters. Invalid characters become '-'.
[[nodiscard]] std::string as_name(std::string_view text, std::size_t most);

// Derives an app id from a folder name by dropping non-ASCII characters and leading punctuation. Returns
// "app" if nothing is left. The result has 1 to limits::name_bytes characters.
[[nodiscard]] std::string app_id_of_folder(std::string_view name);

}  // namespace ringside::run

// What `ringside run` starts: the flags of the daemon and the environment of the app. Pure; free ports are
// looked up through `Ports`.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/result.hpp"
#include "daemon/config/load.hpp"

namespace ringside::run {

struct Plan {
  std::string name;  // of the member
  std::string api;   // as RINGSIDE_ADDR holds it: http://127.0.0.1:7600 or unix:///path
  std::string peer;  // host:port for other instances on this machine
  std::string app;   // its address
  std::string dapr;  // host:port of listen.dapr; empty: none
  std::vector<std::string> daemon_arguments;  // after `ringside agent`
  config::Environment app_environment;
};

struct PlanInput {
  std::span<const std::string> arguments;  // flags of `ringside agent`, as they were given
  const config::Loaded& loaded;            // the settings that result from them and the environment
  const config::Environment& environment;
  std::string app_id;
  std::string group;       // of the instances that find each other: their cluster's name
  std::string host;        // the host's name
  int slot = 1;            // from 1
  std::string seeds_file;  // of the slot; may be empty
  std::string data_dir{};  // of the slot; may be empty
};

struct Ports {
  std::function<bool(std::uint16_t)> is_free;
  std::function<std::uint16_t()> any;
};

// Settings of the user are kept. The others follow from the slot: slot 2 is HOST-2 with ports 7602 and 7603,
// or any free ports if these are in use. The error is one sentence.
[[nodiscard]] Result<Plan, std::string> make_plan(const PlanInput&, const Ports&);

// Whether the other instances on this machine are the seeds. True unless the user has set join.seeds.
[[nodiscard]] bool uses_local_seeds(const config::Loaded&);

// Whether the slot's folder is the data folder. True unless the user has set node.data_dir.
[[nodiscard]] bool uses_slot_folder(const config::Loaded&);

// The text as a valid member name or app-id: other characters become '-', and at most `most` are kept.
[[nodiscard]] std::string as_name(std::string_view text, std::size_t most);

// The app-id for a folder name: without characters outside ASCII and without leading punctuation; "app" if
// nothing is left. Has 1 to limits::name_bytes characters.
[[nodiscard]] std::string app_id_of_folder(std::string_view name);

}  // namespace ringside::run

// The types that define a command of the CLI and its environment. Commands make blocking requests to a
// running node's HTTP API on the calling thread. The exit codes are stable, so that scripts can rely on them.
#pragma once

#include <cstdint>
#include <functional>
#include <limits>
#include <optional>
#include <ostream>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/base/time.hpp"
#include "daemon/config/command_line.hpp"
#include "daemon/config/load.hpp"
#include "daemon/run/plan.hpp"

namespace ringside::store {
class Schema;
}

namespace ringside::cli {

struct Extension;
struct Handlers;

enum Exit : int { ok = 0, failed = 1, usage = 2, not_reachable = 3, not_found = 4, timed_out = 5 };

// Thrown to end a command: run() prints the message as one line on standard error and returns the code. An
// empty message prints nothing.
class Stop : public std::runtime_error {
 public:
  explicit Stop(Exit code = failed, const std::string& message = "")
      : std::runtime_error(message), code_(code) {}
  [[nodiscard]] Exit code() const { return code_; }

 private:
  Exit code_;
};

// Returns the value of `result`, or throws Stop with `code` and the result's error message.
template <class T>
[[nodiscard]] T value_of(Result<T, std::string> result, Exit code = usage) {
  if (!result) throw Stop(code, result.error());
  return std::move(*result);
}

// Returns the result of `action`, or the Stop that it throws.
template <class Action>
auto attempt(const Action& action) -> Result<decltype(action()), Stop> try {
  return {boost::system::in_place_value, action()};
} catch (const Stop& stop) {
  return {boost::system::in_place_error, stop};
}

// The I/O, environment and clock that commands use. Tests supply their own.
struct Terminal {
  std::ostream& out;
  std::ostream& err;
  std::istream& in;
  config::Environment environment;
  std::function<Instant()> now;
  std::function<void(Duration)> sleep;
  bool live = false;  // standard error is a terminal, so progress can be updated in place

  [[nodiscard]] std::optional<std::string> variable(std::string_view name) const;  // reads `environment`
};

using config::Flag;

struct Arguments {
  std::vector<std::string> words;                          // the positional arguments
  std::vector<std::pair<std::string, std::string>> flags;  // pairs of long name and value, in order
  std::vector<std::string> rest;     // if Command::settings: the arguments other than the command's own flags
  std::vector<std::string> command;  // if Command::starts: the arguments after --

  [[nodiscard]] bool has(std::string_view flag) const { return get(flag).has_value(); }
  [[nodiscard]] std::optional<std::string> get(std::string_view flag) const;  // the flag's last value
  [[nodiscard]] std::vector<std::string> all(std::string_view flag) const;
  void allow_one_of(std::initializer_list<std::string_view> flags) const;  // throws Stop if two are given
  // Returns the flag's value, or `otherwise` if it is absent. Throws Stop if it is malformed or out of range.
  [[nodiscard]] std::int64_t number(std::string_view flag, std::int64_t otherwise, std::int64_t least,
                                    std::int64_t most = std::numeric_limits<std::int64_t>::max()) const;
  [[nodiscard]] Millis duration(std::string_view flag, Millis otherwise, Millis least = Millis{0},
                                Millis most = Millis::max()) const;
};

// Everything that a running command needs: its terminal, arguments and API token.
struct Context : Terminal, Arguments {
  std::string token{};  // API token from --token-file or RINGSIDE_API_TOKEN_FILE; may be empty
  const Handlers* handlers = nullptr;
};

using Run = void(const Context&);  // a command's function; throws Stop to exit with any code other than `ok`

struct Command {
  // Which of the common flags a command's help lists: only --help, --help and --output, or all of them. This
  // only affects the help, since every command accepts all common flags.
  enum class Common : std::uint8_t { help, output, node };

  Run* run = nullptr;  // null for `agent`, which parses its own flags (Handlers::agent)
  // The --help text, which also defines the command's name and flags. It has a usage line ("lookup KEY"), a
  // summary line, paragraphs, and a line for each flag with at least two spaces before its description.
  std::string_view text{};
  Common common = Common::node;
  bool settings = false;     // also takes every flag of `agent`
  bool starts = false;       // starts a program, whose command line follows --
  std::string_view topic{};  // starts a new heading in the list of commands; empty: no new heading

  // The command's name, such as "lookup".
  [[nodiscard]] std::string_view name() const { return text.substr(0, text.find_first_of(" \n")); }
  [[nodiscard]] std::string_view words() const;    // the arguments in the usage line, such as "KEY"
  [[nodiscard]] std::string_view summary() const;  // one line without a full stop
  [[nodiscard]] std::vector<Flag> own_flags() const;
  [[nodiscard]] std::vector<Flag> flags() const;  // includes the common flags
  [[nodiscard]] std::string help() const;
};

// Throws Stop if an argument is missing, unknown or malformed.
[[nodiscard]] Arguments parse_arguments(const Command&, std::span<const char* const> args);

// The parts of the program that the command line doesn't link to. main() supplies them.
struct Handlers {
  // Runs `ringside agent ARGUMENTS...`. Receives the arguments after the command name.
  std::function<int(std::span<const char* const>)> agent{};
  std::span<const Command> tools{};            // the developer tools
  std::vector<const Extension*> extensions{};  // what the features add to the command line
  const store::Schema* schema = nullptr;       // for commands that open a store
};

[[nodiscard]] std::vector<Command> commands(
    const Handlers&);  // all commands, in the order of `ringside help`

// Loads the configuration from the file, the environment and the flags of `agent`. If there are problems, it
// prints all of them and throws Stop.
[[nodiscard]] config::Loaded load_settings(const Terminal&, std::span<const std::string> arguments);

// Works out the daemon's flags and the app's environment for one instance, including the settings for the
// optional actor API adapter if this build has it. Throws Stop on error.
[[nodiscard]] run::Plan plan_instance(const run::PlanInput&, const run::Ports&);

// Runs a command line and returns the exit code. `args` excludes the program's name.
int run(std::span<const char* const> args, const Handlers&);
int run(std::span<const char* const> args, const Handlers&, Terminal&);

}  // namespace ringside::cli

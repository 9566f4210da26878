// Loads the configuration. Flags override environment variables, which override the file. All errors are
// reported at once, each with its position and a remedy. load() does no I/O itself: the arguments, the
// environment and a file reader are passed in. It is used at startup on the main thread, and by `ringside
// validate` and `ringside config show`.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/base/result.hpp"
#include "daemon/config/options.hpp"

namespace ringside::config {

enum class Source : std::uint8_t { built_in, file, environment, flag };

struct Origin {
  Source source = Source::built_in;
  std::string name;                             // the file name, or the variable or flag as written
  int line = 0, column = 0;                     // position in the file, from 1; 0 for other sources
  [[nodiscard]] std::string to_string() const;  // default, config.yaml:12, RINGSIDE_NODE_NAME, --name
};

struct Loaded {
  Config config;
  std::vector<Origin> origins;  // origins[i] tells where the value of options()[i] was set
  [[nodiscard]] const Origin& origin_of(std::string_view path) const;
};

struct Problem {
  std::string source;        // name of the file, variable or flag that has the problem
  int line = 0, column = 0;  // position in the file, from 1; 0: the whole file, or not a file
  std::string path;          // the option's path; may be empty
  std::string message;
  std::string suggestion;  // how to fix the problem; may be empty
  friend bool operator==(const Problem&, const Problem&) = default;
};

using FileReader = std::function<Result<std::string>(const std::string& path)>;
using Environment = std::vector<std::pair<std::string, std::string>>;

// `arguments` follow the subcommand, e.g. {"-c", "ringside.yaml", "--name", "a"}. A file is read only when
// -c names one. Variables that do not start with RINGSIDE_ are ignored.
[[nodiscard]] Result<Loaded, std::vector<Problem>> load(std::span<const std::string> arguments,
                                                        const Environment&, const FileReader&);

[[nodiscard]] std::string file_of(std::span<const std::string> arguments);  // the value of -c; empty: none
[[nodiscard]] Result<std::string> read_file(const std::string& path);  // the FileReader used outside of tests
[[nodiscard]] Environment environment(const char* const* environ);     // usage: environment(::environ)

// One option whose value differs between a reloaded configuration and the active one.
struct Change {
  const Option* option = nullptr;
  std::string from, to;  // as printed by show_value()
  std::string origin;    // where the new value was set
};
// Lists the options whose values differ.
std::vector<Change> changes(const Loaded& in_force, const Loaded& wanted);

// Returns `in_force` with the reloadable options (Option::live) taken from `wanted`. Fails if old and new
// values conflict: e.g. `wanted` removes the API tokens, but a public listener stays open until a restart.
[[nodiscard]] Result<Loaded, std::vector<Problem>> with_reloadable_options(const Loaded& in_force,
                                                                           const Loaded& wanted);

}  // namespace ringside::config

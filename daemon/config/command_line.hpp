// The one parser of command lines, for the flags of the daemon and of all commands. It accepts --name value,
// --name=value, -n 3 and -n3. Names are never abbreviated. A value may begin with one dash; one that begins
// with two is written --name=--value. Pure.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/result.hpp"

namespace ringside::config {

struct Flag {
  std::string name;   // "--owners"
  char letter = 0;    // 'n' for -n; 0: none
  std::string value;  // the value's placeholder in the help, "N"; empty: the flag needs no value
  std::string_view help;
  bool optional_value = false;  // the flag may have a value or none: --insecure, --insecure false
};

// A word (an argument that is not a flag), or a flag with its value.
struct Token {
  const Flag* flag = nullptr;        // null: a word or an unknown flag
  std::string name;                  // the flag's name as written, "-n"; empty: the token is no flag
  std::optional<std::string> value;  // the flag's value; may be missing although the flag needs one
  std::vector<std::string> written;  // the token's one or two original arguments
};

struct CommandLine {
  std::vector<Token> tokens;
  std::vector<std::string> after_dashes;  // the arguments after --
};

// Splits the arguments into tokens, which point into `flags`. The only error is a value for a flag that takes
// none. Unknown flags and missing values are left to the caller, which can report all of them.
[[nodiscard]] Result<CommandLine, std::string> parse_command_line(std::span<const Flag> flags,
                                                                  std::span<const std::string> arguments);

// "did you mean --name?" for an unknown flag; empty: no flag is similar.
[[nodiscard]] std::string suggest_flag(std::span<const Flag> flags, const std::string& unknown);

// The flags of `ringside agent`: --config, and the flag and the alias of each option.
[[nodiscard]] std::vector<Flag> setting_flags();

}  // namespace ringside::config

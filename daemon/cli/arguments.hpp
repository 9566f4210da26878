// Parses a command line against the flags in a command's help text. Accepts --name value, --name=value, -n 3,
// -n3, and -- before words that begin with a dash.
#pragma once

#include "daemon/cli/cli.hpp"

namespace ringside::cli {

// Throws Stop if an argument is missing, unknown or malformed.
[[nodiscard]] Arguments parse_arguments(const Command&, std::span<const char* const> args);

// The lines of --help for the flags that every command accepts.
[[nodiscard]] std::string_view common_help(Command::Common);

}  // namespace ringside::cli

// Readers for the file, the environment and the flags. Each returns Findings, which load.cpp combines.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "daemon/config/load.hpp"

namespace ringside::config {

// A value that one source gives for an option.
struct Given {
  const Option* option = nullptr;
  Raw value;
  Origin origin;
};

// The values that one source sets, and the errors in it.
struct Findings {
  std::vector<Given> given;
  std::vector<Problem> problems;
};

struct Flags {
  Findings findings;
  std::string config_file;  // value of -c; empty: none
};

Flags read_flags(std::span<const std::string> arguments);
Findings read_environment(const Environment&);
// Reads the options from `text`, the content of the file `name`.
Findings read_yaml(const std::string& name, const std::string& text);

// Finds conflicts between options that are valid individually. Skips the options in `failed`, whose values
// were rejected.
std::vector<Problem> find_conflicts(const Loaded&, std::span<const std::string_view> failed);

}  // namespace ringside::config

// Readers for the file, the environment and the flags. Each returns Findings, which load.cpp combines.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "daemon/config/load.hpp"
#include "daemon/config/options.hpp"

namespace YAML {
class Node;
}  // namespace YAML

namespace ringside::config {

struct Given {
  const Option* option = nullptr;
  Raw value;
  Origin origin;
};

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
// `text` is the content of the file `name`.
Findings read_yaml(const std::string& name, const std::string& text);

// The value of `routes`. Problems have no source yet, and no position if they come from a text (a flag or
// variable, with the same YAML as in the file).
struct RoutesFound {
  routes::Rules rules;
  std::vector<Problem> problems;
};
RoutesFound read_routes(const YAML::Node&);
RoutesFound read_routes(const std::string& text);
std::string print_route(const routes::Rule&);  // as a flow map of YAML

// Returns the option path that is most similar to an unknown one; empty: none.
std::string closest_path(const std::string& path);

// Finds conflicts between options that are valid individually. Options in `failed` have no value to check.
std::vector<Problem> find_clashes(const Loaded&, std::span<const std::string_view> failed);

}  // namespace ringside::config

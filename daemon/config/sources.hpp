// Readers for the file, the environment and the flags. Each returns Findings, which load.cpp combines.
#pragma once

#include <optional>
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

// The value of an option that is a list of maps. Its problems have no source yet. They have no position if
// the value is a text: a flag or a variable, with the same YAML as in the file.
template <class T>
struct Found {
  T value;
  std::vector<Problem> problems;
};
Found<routes::Rules> read_routes(const YAML::Node&);
Found<routes::Rules> read_routes(const std::string& text);
Found<Webhooks> read_webhooks(const YAML::Node&);
Found<Webhooks> read_webhooks(const std::string& text);

// The problem for the path, the flag or the variable of an option of an earlier version, with `name` as its
// source. nullopt: there was no such option.
std::optional<Problem> removed_option(std::string_view name);
// Whether there are options below the path, including removed ones.
bool is_section(const std::string& path);

// Returns the option path that is most similar to an unknown one; empty: none.
std::string closest_path(const std::string& path);

// Finds conflicts between options that are valid individually. Options in `failed` have no value to check.
std::vector<Problem> find_clashes(const Loaded&, std::span<const std::string_view> failed);

}  // namespace ringside::config

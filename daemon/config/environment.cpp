// Reads variables, such as RINGSIDE_GOSSIP_PERIOD for gossip.period. An unknown variable is an error, because
// a misspelt setting that is silently ignored is noticed too late.
#include <algorithm>
#include <array>

#include "daemon/base/text.hpp"
#include "daemon/config/sources.hpp"

namespace ringside::config {
namespace {

constexpr std::string_view prefix = "RINGSIDE_";
// Variables that are not options: they belong to the CLI, the app or the tests.
constexpr std::array<std::string_view, 3> other_variables = {"RINGSIDE_ADDR", "RINGSIDE_CA_FILE",
                                                             "RINGSIDE_SEED"};

// Kubernetes sets variables for each Service in each container (enableServiceLinks), and Docker for each
// link. For a Service `ringside`:
//   RINGSIDE_SERVICE_HOST=10.0.0.1, RINGSIDE_SERVICE_PORT=7600, RINGSIDE_SERVICE_PORT_<port's name>=7600
//   RINGSIDE_PORT=tcp://10.0.0.1:7600, RINGSIDE_PORT_7600_TCP=tcp://10.0.0.1:7600
//   RINGSIDE_PORT_7600_TCP_PROTO=tcp, RINGSIDE_PORT_7600_TCP_PORT=7600, RINGSIDE_PORT_7600_TCP_ADDR=10.0.0.1
// The Service's name may be longer and hold any of these words itself.
bool is_service_link(std::string_view name, std::string_view value) {
  if (name.find("_SERVICE_HOST") != name.npos || name.find("_SERVICE_PORT") != name.npos) return true;
  if (name.ends_with("_PORT") && value.find("://") != value.npos) return true;
  for (const std::string_view protocol : {"_TCP", "_UDP", "_SCTP"}) {
    const auto end = name.rfind(protocol);
    if (end == name.npos) continue;
    const auto before_digits = name.find_last_not_of("0123456789", end - 1);
    if (before_digits + 1 < end && name.substr(0, before_digits + 1).ends_with("_PORT_")) return true;
  }
  return false;
}

Problem unknown_variable(const std::string& name) {
  if (const auto removed = removed_option(name)) return *removed;
  std::vector<std::string> known;  // without the prefix, which would make all names similar
  for (const auto& option : options()) known.push_back(variable_of(option.path).substr(prefix.size()));
  const auto near = closest(name.substr(prefix.size()), known);
  return {name,
          0,
          0,
          "",
          "unknown variable",
          near.empty() ? "unset it" : "did you mean " + std::string(prefix) + near + "?"};
}

}  // namespace

Findings read_environment(const Environment& environment) {
  Findings findings;
  for (const auto& variable : environment) {
    const std::string& name = variable.first;
    if (!name.starts_with(prefix)) continue;
    const auto option = std::ranges::find_if(options(), [&](const Option& each) {
      return name == variable_of(each.path) || name == each.variable;
    });
    if (option != options().end())
      findings.given.push_back({&*option, variable.second, {Source::environment, name}});
    else if (std::ranges::find(other_variables, name) == other_variables.end() &&
             !is_service_link(name, variable.second))
      findings.problems.push_back(unknown_variable(name));
  }
  return findings;
}

}  // namespace ringside::config

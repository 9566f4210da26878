// Reads options from flags such as --gossip-period 1s, from their aliases, and from environment variables
// such as RINGSIDE_GOSSIP_PERIOD. An unknown RINGSIDE_ variable is an error, because a misspelt setting that
// was silently ignored would be noticed too late.
#include <algorithm>
#include <array>

#include "daemon/base/text.hpp"
#include "daemon/config/command_line.hpp"
#include "daemon/config/sources.hpp"

namespace ringside::config {
namespace {

void refuse_flag(Flags& into, const std::string& source, const std::string& message,
                 const std::string& suggestion) {
  into.findings.problems.push_back({source, 0, 0, "", message, suggestion});
}

void refuse_word(Flags& into, const std::string& word) {
  refuse_flag(into, word.empty() ? "''" : word, "unexpected argument", "settings are given as --flag VALUE");
}

void refuse_unknown_flag(Flags& into, std::span<const Flag> known, const std::string& name) {
  const std::string suggestion = suggest_flag(known, name);
  refuse_flag(into, name, "unknown flag", suggestion.empty() ? "see --help" : suggestion);
}

// Records one flag. The values of a repeated flag are combined if its option is a list or a map.
void record_flag(Flags& into, const Token& token) {
  const std::string& name = token.flag->name;
  if (!token.value && !token.flag->optional_value)
    return refuse_flag(into, token.name, "needs a value", "write " + token.name + " VALUE");
  if (name == "--config") {
    if (!into.config_file.empty())
      refuse_flag(into, name, "given twice", "only one configuration file is supported");
    into.config_file = *token.value;
    return;
  }
  const Option& option = *std::ranges::find_if(options(), [&](const Option& each) {
    return name == flag_of(each.path) || name.substr(2) == each.alias.name;
  });
  const std::string value = (name.substr(2) == option.alias.name ? option.alias.prefix : "") +
                            token.value.value_or(has_type<bool>(option) ? "true" : option.alias.value);
  auto& given = into.findings.given;
  const auto earlier = std::ranges::find(given, &option, &Given::option);
  if (earlier == given.end()) {
    given.push_back({&option, value, {Source::flag, name}});
  } else if (has_type<List>(option) || has_type<Map>(option)) {
    std::get<std::string>(earlier->value) += "," + value;
  } else {
    const auto other = earlier->origin.name == name ? "" : " (" + earlier->origin.name + " sets it too)";
    refuse_flag(into, name, std::string(option.path) + " is given twice" + other, "remove one of them");
  }
}

constexpr std::string_view prefix = "RINGSIDE_";
// These variables are used by the CLI, the app or the tests, so they are not reported as unknown options.
constexpr std::array<std::string_view, 3> other_variables = {"RINGSIDE_ADDR", "RINGSIDE_CA_FILE",
                                                             "RINGSIDE_SEED"};

// Whether the variable was injected by the platform rather than meant as an option. Kubernetes sets variables
// for each Service in every container (enableServiceLinks), and Docker does so for each link. For a Service
// called `ringside`, they are:
//   RINGSIDE_SERVICE_HOST=10.0.0.1, RINGSIDE_SERVICE_PORT=7600, RINGSIDE_SERVICE_PORT_<port's name>=7600
//   RINGSIDE_PORT=tcp://10.0.0.1:7600, RINGSIDE_PORT_7600_TCP=tcp://10.0.0.1:7600
//   RINGSIDE_PORT_7600_TCP_PROTO=tcp, RINGSIDE_PORT_7600_TCP_PORT=7600, RINGSIDE_PORT_7600_TCP_ADDR=10.0.0.1
// Only parts of `name` are compared, because a Service such as `ringside-api` has a longer variable prefix.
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

Problem unknown_variable_problem(const std::string& name) {
  std::vector<std::string> known;  // without RINGSIDE_, because a common prefix makes all names look similar
  for (const auto& option : options()) known.push_back(variable_of(option.path).substr(prefix.size()));
  const auto similar_name = closest(name.substr(prefix.size()), known);
  const std::string suggestion =
      similar_name.empty() ? "unset it" : "did you mean " + std::string(prefix) + similar_name + "?";
  return {name, 0, 0, "", "unknown variable", suggestion};
}

}  // namespace

std::vector<Flag> setting_flags() {
  std::vector<Flag> all{{"--config", 'c', "FILE", "YAML configuration file to read."}};
  for (const Option& option : options()) {
    const auto add = [&](std::string name, bool optional_value) {
      all.push_back({std::move(name), 0, optional_value ? "" : form_of(option), option.help, optional_value});
    };
    add(flag_of(option.path), has_type<bool>(option));
    if (!option.alias.name.empty())
      add(flag_of(option.alias.name), has_type<bool>(option) || *option.alias.value != '\0');
  }
  return all;
}

Flags read_flags(std::span<const std::string> arguments) {
  const auto known = setting_flags();
  const CommandLine line = *parse_command_line(known, arguments);  // fails only for flags that take no value
  Flags flags;
  bool after_unknown = false;  // a word after an unknown flag may be its value, so it is not reported
  for (const Token& token : line.tokens) {
    if (token.flag != nullptr)
      record_flag(flags, token);
    else if (!token.name.empty())
      refuse_unknown_flag(flags, known, token.name);
    else if (!after_unknown)
      refuse_word(flags, token.written.front());
    after_unknown = token.flag == nullptr && !token.name.empty();
  }
  for (const std::string& word : line.after_dashes) refuse_word(flags, word);
  return flags;
}

Findings read_environment(const Environment& environment) {
  Findings findings;
  for (const auto& variable : environment) {
    const std::string& name = variable.first;
    if (!name.starts_with(prefix)) continue;
    const auto option = std::ranges::find_if(options(), [&](const Option& each) {
      return name == variable_of(each.path) || name == each.alias.variable;
    });
    if (option != options().end())
      findings.given.push_back({&*option, variable.second, {Source::environment, name}});
    else if (std::ranges::find(other_variables, name) == other_variables.end() &&
             !is_service_link(name, variable.second))
      findings.problems.push_back(unknown_variable_problem(name));
  }
  return findings;
}

}  // namespace ringside::config

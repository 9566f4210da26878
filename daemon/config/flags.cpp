// Reads the flags of the options, such as --gossip-period 1s, and their aliases.
#include <algorithm>
#include <utility>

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

void refuse_unknown(Flags& into, std::span<const Flag> known, const std::string& name) {
  if (const auto removed = removed_option(name)) return into.findings.problems.push_back(*removed);
  const std::string suggestion = suggest_flag(known, name);
  refuse_flag(into, name, "unknown flag", suggestion.empty() ? "see --help" : suggestion);
}

// The values of a repeated flag are combined if its option is a list or a map.
void take_flag(Flags& into, const Token& token) {
  const std::string& name = token.flag->name;
  if (!token.value && !token.flag->optional_value)
    return refuse_flag(into, token.name, "needs a value", "write " + token.name + " VALUE");
  if (name == "--config") {
    if (!into.config_file.empty()) refuse_flag(into, name, "given twice", "one file holds all settings");
    into.config_file = *token.value;
    return;
  }
  const Option& option = *std::ranges::find_if(options(), [&](const Option& each) {
    return name == flag_of(each.path) || name.substr(2) == each.alias;
  });
  const std::string value = (name.substr(2) == option.alias ? option.alias_prefix : "") +
                            token.value.value_or(has_type<bool>(option) ? "true" : option.alias_value);
  auto& given = into.findings.given;
  const auto earlier = std::ranges::find(given, &option, &Given::option);
  if (earlier == given.end()) {
    given.push_back({&option, value, {Source::flag, name}});
  } else if (has_type<List>(option) || has_type<Map>(option)) {
    std::get<std::string>(earlier->value) += "," + value;
  } else {
    const auto other = earlier->origin.name == name ? "" : " (" + earlier->origin.name + " sets it too)";
    refuse_flag(into, name, std::string(option.path) + " is given twice" + other, "leave one out");
  }
}

}  // namespace

std::vector<Flag> setting_flags() {
  std::vector<Flag> all{{"--config", 'c', "FILE", "The YAML file to read."}};
  for (const Option& option : options()) {
    const auto add = [&](std::string name, bool optional_value) {
      all.push_back({std::move(name), 0, optional_value ? "" : form_of(option), option.help, optional_value});
    };
    add(flag_of(option.path), has_type<bool>(option));
    if (*option.alias != '\0')
      add(flag_of(option.alias), has_type<bool>(option) || *option.alias_value != '\0');
  }
  return all;
}

Flags read_flags(std::span<const std::string> arguments) {
  const auto known = setting_flags();
  const CommandLine line = *parse_command_line(known, arguments);  // cannot fail: all flags take a value
  Flags flags;
  bool after_unknown = false;  // a word may then be the value of the unknown flag, which is no second error
  for (const Token& token : line.tokens) {
    if (token.flag != nullptr)
      take_flag(flags, token);
    else if (!token.name.empty())
      refuse_unknown(flags, known, token.name);
    else if (!after_unknown)
      refuse_word(flags, token.written.front());
    after_unknown = token.flag == nullptr && !token.name.empty();
  }
  for (const std::string& word : line.after_dashes) refuse_word(flags, word);
  return flags;
}

}  // namespace ringside::config

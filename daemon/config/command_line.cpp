// The only file that includes Boost.Program_options, whose headers compile slowly.
#include "daemon/config/command_line.hpp"

#include <algorithm>
#include <boost/program_options/options_description.hpp>
#include <boost/program_options/parsers.hpp>

#include "daemon/base/text.hpp"

namespace ringside::config {
namespace {

namespace po = boost::program_options;

// Returns the flag with this long or short name ("--owners", "-n"), or null.
const Flag* find_flag(std::span<const Flag> flags, const std::string& name) {
  const auto found = std::ranges::find_if(flags, [&](const Flag& flag) {
    return name == flag.name || (flag.letter != 0 && name == std::string{'-', flag.letter});
  });
  return found == flags.end() ? nullptr : &*found;
}

// Describes the flags for Boost. All values are declared optional, so that a missing value does not throw.
po::options_description description_of(std::span<const Flag> flags) {
  po::options_description description;
  for (const Flag& flag : flags) {
    const std::string names = flag.name.substr(2) + (flag.letter == 0 ? "" : std::string{',', flag.letter});
    if (flag.value.empty() && !flag.optional_value)
      description.add_options()(names.c_str(), "");
    else
      description.add_options()(names.c_str(), po::value<std::string>()->implicit_value(""));
  }
  return description;
}

// Consumes a flag at the front of `rest` if Boost would refuse its value: an empty value (--data=), or a
// value that begins with a dash (--workers -1).
std::vector<po::option> take_unusual_value(std::span<const Flag> flags, std::vector<std::string>& rest) {
  const std::string& word = rest.front();
  const Flag* flag = find_flag(flags, word);
  po::option option;
  if (word.starts_with("--") && word.find('=') == word.size() - 1) {
    option = {word.substr(2, word.size() - 3), {""}};
    option.original_tokens = {word};
  } else if (flag != nullptr && !flag->value.empty() && rest.size() > 1 && !rest[1].starts_with("--")) {
    option = {flag->name.substr(2), {rest[1]}};
    option.original_tokens = {word, rest[1]};
  } else {
    return {};
  }
  rest.erase(rest.begin(), rest.begin() + std::ssize(option.original_tokens));
  return {option};
}

Token token_of(std::span<const Flag> flags, const po::option& option) {
  const std::string& word = option.original_tokens.front();
  if (option.string_key.empty()) return {nullptr, "", std::nullopt, option.original_tokens};
  const std::string name = word.substr(0, word.starts_with("--") ? word.find('=') : 2);
  return {find_flag(flags, name), name,
          option.value.empty() ? std::nullopt : std::optional(option.value.front()), option.original_tokens};
}

}  // namespace

Result<CommandLine, std::string> parse_command_line(std::span<const Flag> flags,
                                                    std::span<const std::string> arguments) try {
  namespace style = po::command_line_style;
  const auto dashes = std::ranges::find(arguments, "--");
  const auto description = description_of(flags);
  const auto parsed = po::command_line_parser(std::vector(arguments.begin(), dashes))
                          .options(description)
                          .style(style::unix_style & ~style::allow_guessing & ~style::allow_sticky)
                          .extra_style_parser([&](auto& rest) { return take_unusual_value(flags, rest); })
                          .allow_unregistered()
                          .run();
  CommandLine line;
  for (const po::option& option : parsed.options) line.tokens.push_back(token_of(flags, option));
  if (dashes != arguments.end()) line.after_dashes.assign(dashes + 1, arguments.end());
  return line;
} catch (const po::invalid_command_line_syntax& error) {
  return error.get_option_name() + " takes no value";
}

std::string suggest_flag(std::span<const Flag> flags, const std::string& unknown) {
  std::vector<std::string> names;  // without "--", because a common prefix makes all names look similar
  for (const Flag& flag : flags) names.push_back(flag.name.substr(2));
  const std::string suggestion = unknown.starts_with("--") ? closest(unknown.substr(2), names) : "";
  return suggestion.empty() ? "" : "did you mean --" + suggestion + "?";
}

}  // namespace ringside::config

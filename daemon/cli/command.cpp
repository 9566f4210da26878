// Reads the name and the flags of a command from its help text, and checks a command line against them.
#include <algorithm>

#include "daemon/base/text.hpp"
#include "daemon/cli/output.hpp"
#include "daemon/config/show.hpp"

namespace ringside::cli {
namespace {

constexpr std::string_view common_flags =
    R"(      --addr ADDRESS          the node's API address: host:port, https://host:port or unix:/path (env: RINGSIDE_ADDR)
      --token-file FILE       file containing an API token (env: RINGSIDE_API_TOKEN_FILE)
      --ca-file FILE          CA certificate for verifying an https:// address (env: RINGSIDE_CA_FILE)
  -o, --output FORMAT         output format: table (default), json, or jsonl for one JSON object per line
  -h, --help                  show this help
)";

// Appends to `out` a flag for each help line in `text`, such as "  -n, --owners N    show N owners".
std::vector<Flag> append_flags_from_help(std::string_view text, std::vector<Flag> out = {}) {
  while (!text.empty()) {
    const std::string_view line = take_until(text, '\n');
    if (!line.starts_with("  -") && !line.starts_with("      --")) continue;
    const auto end = line.find("  ", 6);
    const std::string form(line.substr(6, end - 6));
    const auto blank = std::min(form.find(' '), form.size());
    out.push_back({form.substr(0, blank), line[2] == '-' ? line[3] : '\0',
                   form.substr(std::min(blank + 1, form.size())),
                   line.substr(line.find_first_not_of(' ', end))});
  }
  return out;
}

std::string unknown_flag_error(const Command& command, const std::vector<Flag>& flags,
                               const std::string& name) {
  const std::string suggestion = config::suggest_flag(flags, name);
  return "unknown flag " + name + (suggestion.empty() ? "" : "; " + suggestion) + " (see `ringside " +
         std::string(command.name()) + " --help`)";
}

// Checks the number of arguments against the usage line: "KEY /path" needs 2, "[NAME]" 0 or 1, and "PEER..."
// at least 1.
void check_argument_count(const Command& command, const std::vector<std::string>& words) {
  std::size_t least = 0, most = 0;
  for (const std::string& word : split(command.words(), ' ')) {
    if (word.starts_with('-')) break;
    if (!word.starts_with('[')) ++least;
    most = word.find("...") == word.npos ? most + 1 : words.max_size();
  }
  const std::string form = "; usage: ringside " + std::string(command.name()) +
                           (command.words().empty() ? "" : " ") + std::string(command.words());
  if (words.size() < least) throw Stop(usage, "missing argument" + form);
  if (words.size() > most) throw Stop(usage, "unexpected argument '" + words[most] + "'" + form);
}

}  // namespace

std::string Command::help() const {
  const std::string out = "ringside " + std::string(text);
  if (run == nullptr) return out + "\n" + config::flags_help();
  const auto from =
      common == Common::node ? 0 : common_flags.find(common == Common::help ? "  -h, " : "  -o, ");
  return out + (own_flags().empty() ? "\n" : "") + std::string(common_flags.substr(from));
}

std::string_view Command::words() const {
  const std::string_view form = text.substr(0, text.find('\n'));
  return form.substr(std::min(name().size() + 1, form.size()));
}

std::string_view Command::summary() const {
  const auto begin = std::min(text.find('\n') + 1, text.size());
  return text.substr(begin, text.find('\n', begin) - begin);
}

std::vector<Flag> Command::own_flags() const {
  return append_flags_from_help(text);
}

std::vector<Flag> Command::flags() const {
  return append_flags_from_help(common_flags, own_flags());
}

std::optional<std::string> Terminal::variable(std::string_view name) const {
  const auto found = std::ranges::find(environment, name, &config::Environment::value_type::first);
  return found == environment.end() ? std::nullopt : std::optional(found->second);
}

std::optional<std::string> Arguments::get(std::string_view flag) const {
  const auto given = all(flag);
  return given.empty() ? std::nullopt : std::optional(given.back());
}

std::vector<std::string> Arguments::all(std::string_view flag) const {
  std::vector<std::string> found;
  for (const auto& [name, value] : flags)
    if (name == flag) found.push_back(value);
  return found;
}

std::int64_t Arguments::number(std::string_view flag, std::int64_t otherwise, std::int64_t least,
                               std::int64_t most) const {
  const auto text = get(flag);
  if (!text) return otherwise;
  const auto number = parse_integer(*text);
  if (number && *number >= least && *number <= most) return *number;
  const bool bounded = most != std::numeric_limits<std::int64_t>::max();
  throw Stop(usage, std::string(flag) + " takes a whole number from " + std::to_string(least) +
                        (bounded ? " to " + std::to_string(most) : "") + ", not '" + *text + "'");
}

Millis Arguments::duration(std::string_view flag, Millis otherwise, Millis least, Millis most) const {
  const auto text = get(flag);
  if (!text) return otherwise;
  const auto duration = parse_duration(*text);
  if (duration && *duration >= least && *duration <= most) return *duration;
  throw Stop(usage, std::string(flag) + " takes a duration such as 30s" +
                        (least > Millis{0} ? ", at least " + print_duration(least) : "") +
                        (most < Millis::max() ? ", at most " + print_duration(most) : "") + ", not '" +
                        *text + "'");
}

void Arguments::allow_one_of(std::initializer_list<std::string_view> names) const {
  std::vector<std::string_view> given;
  std::ranges::copy_if(names, std::back_inserter(given), [this](std::string_view name) { return has(name); });
  if (given.size() > 1)
    throw Stop(usage, std::string(given[0]) + " cannot be combined with " + std::string(given[1]));
}

Arguments parse_arguments(const Command& command, std::span<const char* const> args) {
  const std::vector<Flag> flags = command.flags();
  const auto line =
      value_of(config::parse_command_line(flags, std::vector<std::string>(args.begin(), args.end())));
  Arguments parsed;
  auto& others = command.settings ? parsed.rest : parsed.words;
  for (const auto& [flag, name, value, written] : line.tokens) {
    if (flag == nullptr && !name.empty() && !command.settings)
      throw Stop(usage, unknown_flag_error(command, flags, name));
    if (flag == nullptr)
      others.push_back(written.front());
    else if (value || flag->value.empty())
      parsed.flags.emplace_back(flag->name, value.value_or(""));
    else
      throw Stop(usage, flag->name + " needs a value: " + name + " " + flag->value + ", or " + flag->name +
                            "=" + flag->value + " if it begins with --");
  }
  std::ranges::copy(line.after_dashes, std::back_inserter(command.starts ? parsed.command : others));
  const std::string output = parsed.get("--output").value_or("table");
  if (std::ranges::find(output_formats, output) == output_formats.end())
    throw Stop(usage, "--output must be table, json or jsonl, not '" + output + "'");
  if (!command.settings && !parsed.has("--help")) check_argument_count(command, parsed.words);
  return parsed;
}

}  // namespace ringside::cli

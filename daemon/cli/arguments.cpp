// Boost.Program_options, which parses the flags of `agent` (config/flags.cpp), would need more code here. It
// rejects empty values (--data=) and values that begin with a dash (--addr -n), and it does not separate the
// arguments after --.
#include "daemon/cli/arguments.hpp"

#include <algorithm>

#include "daemon/base/text.hpp"
#include "daemon/cli/output.hpp"

namespace ringside::cli {
namespace {

constexpr std::string_view common_flags =
    R"(      --addr ADDRESS          API of the node: host:port, https://host:port or unix:/path; or RINGSIDE_ADDR
      --token-file FILE       file with an API token; or RINGSIDE_API_TOKEN_FILE
      --ca-file FILE          authority that signed the API's certificate, at https://; or RINGSIDE_CA_FILE
  -o, --output FORMAT         table (default), json, or jsonl: one JSON object per line
  -h, --help                  print this text
)";

// "  -n, --owners N    show N owners"
std::optional<Flag> read_flag(std::string_view line) {
  if (!line.starts_with("  -") && !line.starts_with("      --")) return std::nullopt;
  const auto end = line.find("  ", 6);
  const std::string_view form = line.substr(6, end - 6);
  const auto blank = std::min(form.find(' '), form.size());
  return Flag{form.substr(0, blank), line[2] == '-' ? line[3] : '\0',
              form.substr(std::min(blank + 1, form.size())), line.substr(line.find_first_not_of(' ', end))};
}

void add_flags(std::string_view text, std::vector<Flag>& out) {
  while (!text.empty()) {
    const auto end = std::min(text.find('\n'), text.size());
    if (const auto flag = read_flag(text.substr(0, end))) out.push_back(*flag);
    text.remove_prefix(std::min(end + 1, text.size()));
  }
}

// An argument that begins with a dash, and the value that is attached to it.
struct GivenFlag {
  std::string name;
  std::optional<std::string> value;
};

GivenFlag split_flag(const std::string& text) {
  if (!text.starts_with("--"))
    return {text.substr(0, 2), text.size() > 2 ? std::optional(text.substr(2)) : std::nullopt};
  const auto equals = text.find('=');
  return {text.substr(0, equals),
          equals == text.npos ? std::nullopt : std::optional(text.substr(equals + 1))};
}

std::string unknown_flag(const Command& command, const std::vector<Flag>& flags, const std::string& name) {
  std::vector<std::string> names;
  for (const Flag& flag : flags) names.emplace_back(flag.name);
  const std::string meant = closest(name, names);
  return "unknown flag " + name + (meant.empty() ? "" : "; did you mean " + meant + "?") + " (`ringside " +
         std::string(command.name()) + " --help` lists all)";
}

// Checks the usage line: "KEY /path" takes two words, "[NAME]" at most one, "PEER..." one or more.
void check_count(const Command& command, std::size_t count, const std::vector<std::string>& words) {
  std::size_t least = 0, most = 0;
  for (const std::string& word : split(command.words(), ' ')) {
    if (word.starts_with('-')) break;
    if (!word.starts_with('[')) ++least;
    most = word.find("...") == word.npos ? most + 1 : words.max_size();
  }
  const std::string form = "; usage: ringside " + std::string(command.name()) +
                           (command.words().empty() ? "" : " ") + std::string(command.words());
  if (count < least) throw Stop(usage, "missing argument" + form);
  if (count > most) throw Stop(usage, "unexpected argument '" + words[most] + "'" + form);
}

}  // namespace

std::string_view common_help(Command::Common common) {
  if (common == Command::Common::node) return common_flags;
  return common_flags.substr(common_flags.find(common == Command::Common::help ? "  -h, " : "  -o, "));
}

std::string_view Command::name() const {
  return text.substr(0, text.find_first_of(" \n"));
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
  std::vector<Flag> all;
  add_flags(text, all);
  return all;
}

std::vector<Flag> Command::flags() const {
  std::vector<Flag> all = own_flags();
  add_flags(common_flags, all);
  return all;
}

bool Arguments::has(std::string_view flag) const {
  return get(flag).has_value();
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

Arguments parse_arguments(const Command& command, std::span<const char* const> args) {
  const std::vector<Flag> flags = command.flags();
  Arguments parsed;
  bool flags_end = false;
  for (std::size_t i = 0; i < args.size(); ++i) {
    const std::string text = args[i];
    if (!flags_end && text == "--") {
      flags_end = true;
      if (!command.starts) continue;
      parsed.command.assign(args.begin() + static_cast<std::ptrdiff_t>(i) + 1, args.end());
      break;
    }
    if (flags_end || text.size() < 2 || text[0] != '-') {
      (command.settings ? parsed.rest : parsed.words).push_back(text);
      continue;
    }
    GivenFlag given = split_flag(text);
    const auto flag = std::ranges::find_if(flags, [&](const Flag& each) {
      return each.name == given.name || (given.name[1] != '-' && each.letter == given.name[1]);
    });
    if (flag == flags.end()) {
      if (!command.settings) throw Stop(usage, unknown_flag(command, flags, given.name));
      parsed.rest.push_back(text);
      continue;
    }
    const std::string name(flag->name);
    if (flag->value.empty() && given.value) throw Stop(usage, name + " takes no value");
    if (!flag->value.empty() && !given.value) {
      if (i + 1 == args.size())
        throw Stop(usage, name + " needs a value: " + given.name + " " + std::string(flag->value));
      given.value = args[++i];
    }
    parsed.flags.emplace_back(flag->name, given.value.value_or(""));
  }
  const std::string output = parsed.get("--output").value_or("table");
  if (std::ranges::find(output_formats, output) == output_formats.end())
    throw Stop(usage, "--output is table, json or jsonl, not '" + output + "'");
  if (!command.settings && !parsed.has("--help")) check_count(command, parsed.words.size(), parsed.words);
  return parsed;
}

}  // namespace ringside::cli

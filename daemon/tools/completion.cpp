// completion: the script with which bash, zsh or fish completes a command line. Names and flags come from the
// tables of commands and options; each shell has a function that writes its script.
#include <algorithm>
#include <cctype>
#include <string>
#include <utility>
#include <vector>

#include "daemon/base/text.hpp"
#include "daemon/cli/output.hpp"
#include "daemon/config/options.hpp"
#include "daemon/tools/tools.hpp"

namespace ringside::tools {

using namespace cli;

namespace {

struct Entry {
  std::string flag;  // "--output"
  char letter = 0;
  std::string value;                // placeholder; empty: the flag takes no value
  std::vector<std::string> values;  // if only these are valid
  std::string help;
};

struct Completions {
  std::string command, summary;
  std::vector<std::string> words;  // the choices for its first word; empty: any
  std::vector<Entry> flags;
};

// "show|default" is a choice, "KEY" or "-c FILE" are none.
std::vector<std::string> choices(std::string_view form) {
  std::string_view first = form.substr(0, form.find(' '));
  if (first.starts_with('[') && first.ends_with(']')) first = first.substr(1, first.size() - 2);
  const bool lower = std::ranges::all_of(first, [](unsigned char c) {
    return std::islower(c) != 0 || std::isdigit(c) != 0 || c == '|' || c == '-' || c == '_';
  });
  return lower && first.find('|') != first.npos ? split(first, '|') : std::vector<std::string>();
}

std::string first_sentence(std::string_view text) {
  const auto end = text.find(". ");
  std::string sentence(text.substr(0, end));
  if (sentence.ends_with('.')) sentence.pop_back();
  return sentence;
}

Entry entry_of(const Flag& flag) {
  Entry entry{std::string(flag.name), flag.letter, std::string(flag.value), {}, std::string(flag.help)};
  if (flag.name == "--output") entry.values.assign(output_formats.begin(), output_formats.end());
  return entry;
}

void add_agent_flags(std::vector<Entry>& out) {
  out.push_back({"--config", 'c', "FILE", {}, "the YAML file to read"});
  for (const auto& option : config::options()) {
    const bool alone = config::is_boolean(option);
    const std::string form = config::form_of(option);
    const std::string help = first_sentence(option.help);
    out.push_back({config::flag_of(option), 0, alone ? "" : form, choices(form), help});
    if (option.alias[0] != '\0')
      out.push_back(
          {"--" + std::string(option.alias), 0, option.alias_value[0] == '\0' ? form : "", {}, help});
  }
}

std::vector<Completions> gather() {
  std::vector<Completions> all;
  Completions help{"help", "describe a command", {}, {}};
  for (const std::span<const Command> table : {cli::commands(), commands()})
    for (const Command& command : table) {
      help.words.emplace_back(command.name());
      Completions one{
          std::string(command.name()), std::string(command.summary()), choices(command.words()), {}};
      for (const Flag& flag : command.flags())
        if (command.run != nullptr || flag.name == "--help") one.flags.push_back(entry_of(flag));
      if (command.settings) add_agent_flags(one.flags);
      all.push_back(std::move(one));
    }
  all.push_back(std::move(help));
  return all;
}

std::string joined_words(const std::vector<std::string>& words, const std::string& between = " ") {
  std::string out;
  for (const auto& word : words) out += (out.empty() ? "" : between) + word;
  return out;
}

// Puts the text in single quotes, for all three shells. An embedded quote closes the quoting, is escaped, and
// reopens it.
std::string in_quotes(std::string_view text) {
  std::string out = "'";
  for (const char c : text) out += c == '\'' ? std::string("'\\''") : std::string(1, c);
  return out + "'";
}

std::string letter_of(const Entry& entry) {
  return entry.letter == 0 ? "" : std::string("-") + entry.letter;
}

// `script` with each @NAME@ filled in.
std::string filled(std::string script, const std::vector<std::pair<std::string, std::string>>& values) {
  for (const auto& [name, value] : values) {
    const std::string mark = "@" + name + "@";
    for (auto at = script.find(mark); at != std::string::npos; at = script.find(mark, at + value.size()))
      script.replace(at, mark.size(), value);
  }
  return script;
}

constexpr const char* bash_script = R"(# bash completion for ringside; made by `ringside completion bash`.
_ringside_takes_value() {
  local command=$1 before=$2
  case $command in
@TAKING@    *) false ;;
  esac
}
_ringside() {
  local word=${COMP_WORDS[COMP_CWORD]} before=${COMP_WORDS[COMP_CWORD - 1]} command=${COMP_WORDS[1]}
  local flags='' candidates=''
  COMPREPLY=()
  if ((COMP_CWORD == 1)); then
    mapfile -t COMPREPLY < <(compgen -W @NAMES@ -- "$word")
    return
  fi
  case "$command $before" in
@VALUES@  esac
  if [[ -z $candidates ]] && _ringside_takes_value "$command" "$before"; then
    compopt -o default 2>/dev/null  # any text, or a file
    return
  fi
  case $command in
@FLAGS@  esac
  if [[ -z $candidates && $word != -* ]] && ((COMP_CWORD == 2)); then
    case $command in
@WORDS@    esac
  fi
  [[ $word == -* && -z $candidates ]] && candidates=$flags
  mapfile -t COMPREPLY < <(compgen -W "$candidates" -- "$word")
}
complete -F _ringside ringside
)";

std::string bash(const std::vector<Completions>& all) {
  std::vector<std::string> names_of_all;
  std::string taking, values, flags, words;
  for (const auto& one : all) {
    names_of_all.push_back(one.command);
    std::vector<std::string> names, with_value;
    for (const auto& entry : one.flags) {
      names.push_back(entry.flag);
      if (entry.value.empty()) continue;
      for (const std::string& name : {entry.flag, letter_of(entry)}) {
        if (name.empty()) continue;
        with_value.push_back("'" + name + "'");
        if (!entry.values.empty())
          values += "    '" + one.command + " " + name +
                    "') candidates=" + in_quotes(joined_words(entry.values)) + " ;;\n";
      }
    }
    flags += "    " + one.command + ") flags=" + in_quotes(joined_words(names)) + " ;;\n";
    if (!with_value.empty())
      taking += "    " + one.command + ") [[ $before == @(" + joined_words(with_value, "|") + ") ]] ;;\n";
    if (!one.words.empty())
      words += "      " + one.command + ") candidates=" + in_quotes(joined_words(one.words)) + " ;;\n";
  }
  return filled(bash_script, {{"TAKING", taking},
                              {"NAMES", in_quotes(joined_words(names_of_all) + " --help --version")},
                              {"VALUES", values},
                              {"FLAGS", flags},
                              {"WORDS", words}});
}

// Escapes the characters that are special to _arguments, inside [help] and after it.
std::string for_arguments(std::string_view text) {
  std::string out;
  for (const char c : text) out += std::string(c == '[' || c == ']' || c == ':' || c == '\\' ? "\\" : "") + c;
  return out;
}

constexpr const char* zsh_script = R"(#compdef ringside
# zsh completion for ringside; made by `ringside completion zsh`.
_ringside() {
  local -a names=(
@NAMES@  )
  if ((CURRENT == 2)); then
    _describe command names
    return
  fi
  shift words
  ((CURRENT--))
  case $words[1] in
@CASES@  esac
}
if [[ $funcstack[1] == _ringside ]]; then _ringside; else compdef _ringside ringside; fi
)";

// One flag in the syntax of _arguments: '*--name[help]:what:values'. The * allows repetition.
std::string zsh_flag(const std::string& name, const Entry& entry) {
  std::string spec = "*" + name + "[" + for_arguments(entry.help) + "]";
  if (entry.value.empty()) return in_quotes(spec);
  const std::string values = entry.values.empty() ? "_files" : "(" + joined_words(entry.values) + ")";
  return in_quotes(spec + ":" + for_arguments(entry.value) + ":" + values);
}

std::string zsh(const std::vector<Completions>& all) {
  std::string names, cases;
  for (const auto& one : all) {
    names += "    " + in_quotes(one.command + ":" + for_arguments(one.summary)) + "\n";
    std::vector<std::string> specs;
    for (const auto& entry : one.flags) {
      specs.push_back(zsh_flag(entry.flag, entry));
      if (entry.letter != 0) specs.push_back(zsh_flag(letter_of(entry), entry));
    }
    if (!one.words.empty()) specs.push_back(in_quotes("1:what:(" + joined_words(one.words) + ")"));
    specs.emplace_back("'*: :_files'");
    cases += "    " + one.command + ")\n      _arguments -s \\\n        " +
             joined_words(specs, " \\\n        ") + " ;;\n";
  }
  return filled(zsh_script, {{"NAMES", names}, {"CASES", cases}});
}

std::string fish(const std::vector<Completions>& all) {
  std::string out =
      "# fish completion for ringside; made by `ringside completion fish`.\n"
      "complete -c ringside -f\n";
  for (const auto& one : all) {
    out += "complete -c ringside -n __fish_use_subcommand -a " + one.command + " -d " +
           in_quotes(one.summary) + "\n";
    const std::string here = "complete -c ringside -n '__fish_seen_subcommand_from " + one.command + "'";
    if (!one.words.empty()) out += here + " -a " + in_quotes(joined_words(one.words)) + "\n";
    for (const auto& entry : one.flags) {
      out += here + " -l " + entry.flag.substr(2);
      if (entry.letter != 0) out += std::string(" -s ") + entry.letter;
      if (!entry.values.empty())
        out += " -x -a " + in_quotes(joined_words(entry.values));
      else if (!entry.value.empty())
        out += " -r -F";
      out += " -d " + in_quotes(entry.help) + "\n";
    }
  }
  return out;
}

}  // namespace

int completion(Terminal& terminal, const Arguments& arguments) {
  const std::string& shell = arguments.words[0];
  if (shell != "bash" && shell != "zsh" && shell != "fish")
    throw Stop(usage, "no completion for '" + shell + "'; use bash, zsh or fish");
  const auto all = gather();
  terminal.out << (shell == "bash" ? bash(all) : shell == "zsh" ? zsh(all) : fish(all));
  return ok;
}

}  // namespace ringside::tools

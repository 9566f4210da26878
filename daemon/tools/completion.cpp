// `ringside completion` prints a completion script for bash, zsh or fish. The command names and flags come
// from the tables of commands and options.
#include <algorithm>
#include <boost/algorithm/string/replace.hpp>
#include <cctype>

#include "daemon/base/joined.hpp"
#include "daemon/base/text.hpp"
#include "daemon/cli/output.hpp"
#include "daemon/tools/tools.hpp"

namespace ringside::tools {

using namespace cli;

namespace {

// What the shell can complete for one command.
struct Completions {
  std::string command, summary;
  std::vector<std::string> words;  // the choices for the command's first argument; empty: any
  std::vector<Flag> flags;
};

// Returns the alternatives in a usage text such as "show|default"; none for "KEY" or "-c FILE".
std::vector<std::string> choices_in_usage(std::string_view form) {
  std::string_view first = form.substr(0, form.find(' '));
  if (first.starts_with('[') && first.ends_with(']')) first = first.substr(1, first.size() - 2);
  const bool lower = std::ranges::all_of(first, [](unsigned char c) {
    return std::islower(c) != 0 || std::isdigit(c) != 0 || c == '|' || c == '-' || c == '_';
  });
  return lower && first.find('|') != first.npos ? split(first, '|') : std::vector<std::string>();
}

std::string first_sentence(std::string_view text) {
  std::string sentence(text.substr(0, text.find(". ")));
  if (sentence.ends_with('.')) sentence.pop_back();
  return sentence;
}

// Returns the values that a flag accepts; empty: any value is valid.
std::vector<std::string> values_of(const Flag& flag) {
  if (flag.name == "--output") return {output_formats.begin(), output_formats.end()};
  return choices_in_usage(flag.value);
}

std::vector<Completions> collect_completions(const cli::Context& cli) {
  std::vector<Completions> all;
  Completions help{"help", "describe a command", {}, {}};
  for (const Command& command : cli::commands(*cli.handlers)) {
    help.words.emplace_back(command.name());
    Completions one{
        std::string(command.name()), std::string(command.summary()), choices_in_usage(command.words()), {}};
    for (const Flag& flag : command.flags())
      if (command.run != nullptr || flag.name == "--help") one.flags.push_back(flag);
    if (command.settings) std::ranges::copy(config::setting_flags(), std::back_inserter(one.flags));
    all.push_back(std::move(one));
  }
  all.push_back(std::move(help));
  return all;
}

// Wraps the text in single quotes, in a way that all three shells accept. An embedded quote becomes '\''.
std::string in_quotes(const std::string& text) {
  return "'" + boost::replace_all_copy(text, "'", "'\\''") + "'";
}

std::vector<std::string> flag_spellings(const Flag& flag) {
  if (flag.letter == 0) return {flag.name};
  return {flag.name, std::string{'-', flag.letter}};
}

// Returns `script` with each @NAME@ placeholder replaced by its value.
std::string fill_placeholders(std::string script,
                              const std::vector<std::pair<std::string, std::string>>& values) {
  for (const auto& [name, value] : values) boost::replace_all(script, "@" + name + "@", value);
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

std::string bash_completion(const std::vector<Completions>& all) {
  std::string value_flag_cases, values, flags, words;
  for (const auto& one : all) {
    std::vector<std::string> with_value;
    for (const auto& flag : one.flags) {
      if (flag.value.empty()) continue;
      for (const std::string& name : flag_spellings(flag)) {
        with_value.push_back("'" + name + "'");
        if (!values_of(flag).empty())
          values += "    '" + one.command + " " + name +
                    "') candidates=" + in_quotes(joined(values_of(flag), " ")) + " ;;\n";
      }
    }
    flags += "    " + one.command + ") flags=" + in_quotes(joined(one.flags, " ", &Flag::name)) + " ;;\n";
    if (!with_value.empty())
      value_flag_cases += "    " + one.command + ") [[ $before == @(" + joined(with_value, "|") + ") ]] ;;\n";
    if (!one.words.empty())
      words += "      " + one.command + ") candidates=" + in_quotes(joined(one.words, " ")) + " ;;\n";
  }
  return fill_placeholders(
      bash_script, {{"TAKING", value_flag_cases},
                    {"NAMES", in_quotes(joined(all, " ", &Completions::command) + " --help --version")},
                    {"VALUES", values},
                    {"FLAGS", flags},
                    {"WORDS", words}});
}

// Escapes the characters that are special to zsh's _arguments, in a flag's [help] text and after it.
std::string escape_for_zsh(std::string_view text) {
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
std::string zsh_flag(const std::string& name, const Flag& flag) {
  std::string spec = "*" + name + "[" + escape_for_zsh(first_sentence(flag.help)) + "]";
  if (flag.value.empty()) return in_quotes(spec);
  const std::string values = values_of(flag).empty() ? "_files" : "(" + joined(values_of(flag), " ") + ")";
  return in_quotes(spec + ":" + escape_for_zsh(flag.value) + ":" + values);
}

std::string zsh_completion(const std::vector<Completions>& all) {
  std::string names, cases;
  for (const auto& one : all) {
    names += "    " + in_quotes(one.command + ":" + escape_for_zsh(one.summary)) + "\n";
    std::vector<std::string> specs;
    for (const auto& flag : one.flags)
      for (const std::string& name : flag_spellings(flag)) specs.push_back(zsh_flag(name, flag));
    if (!one.words.empty()) specs.push_back(in_quotes("1:what:(" + joined(one.words, " ") + ")"));
    specs.emplace_back("'*: :_files'");
    cases += "    " + one.command + ")\n      _arguments -s \\\n        " + joined(specs, " \\\n        ") +
             " ;;\n";
  }
  return fill_placeholders(zsh_script, {{"NAMES", names}, {"CASES", cases}});
}

std::string fish_completion(const std::vector<Completions>& all) {
  std::string out =
      "# fish completion for ringside; made by `ringside completion fish`.\n"
      "complete -c ringside -f\n";
  for (const auto& one : all) {
    out += "complete -c ringside -n __fish_use_subcommand -a " + one.command + " -d " +
           in_quotes(one.summary) + "\n";
    const std::string line_prefix =
        "complete -c ringside -n '__fish_seen_subcommand_from " + one.command + "'";
    if (!one.words.empty()) out += line_prefix + " -a " + in_quotes(joined(one.words, " ")) + "\n";
    for (const auto& flag : one.flags) {
      out += line_prefix + " -l " + flag.name.substr(2);
      if (flag.letter != 0) out += std::string(" -s ") + flag.letter;
      if (!values_of(flag).empty())
        out += " -x -a " + in_quotes(joined(values_of(flag), " "));
      else if (!flag.value.empty())
        out += " -r -F";
      out += " -d " + in_quotes(first_sentence(flag.help)) + "\n";
    }
  }
  return out;
}

}  // namespace

void completion(const Context& cli) {
  const std::string& shell = cli.words[0];
  if (shell != "bash" && shell != "zsh" && shell != "fish")
    throw Stop(usage, "no completion for '" + shell + "'; use bash, zsh or fish");
  const auto all = collect_completions(cli);
  cli.out << (shell == "bash"  ? bash_completion(all)
              : shell == "zsh" ? zsh_completion(all)
                               : fish_completion(all));
}

}  // namespace ringside::tools

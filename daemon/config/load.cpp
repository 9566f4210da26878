#include "daemon/config/load.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <iterator>
#include <limits>
#include <map>
#include <memory>

#include "daemon/base/text.hpp"
#include "daemon/config/options.hpp"
#include "daemon/config/sources.hpp"

namespace ringside::config {
namespace {

// The configuration while it is loaded. Sources are applied in the order of their precedence; the last one
// wins.
struct Loader {
  Loaded loaded;
  std::vector<Problem> problems;
  std::vector<std::string_view> failed;  // options whose last value was refused

  Loader() { loaded.origins.resize(options().size()); }

  void apply(const Findings& findings) {
    problems.insert(problems.end(), findings.problems.begin(), findings.problems.end());
    for (const auto& problem : findings.problems)
      if (const auto* option = find_option(problem.path)) failed.push_back(option->path);
    for (const auto& given : findings.given) take(given);
  }

  void take(const Given& given) {
    const auto& option = *given.option;
    std::erase(failed, option.path);
    if (auto wrong = assign(option, loaded.config, given.value)) {
      const auto& at = given.origin;
      problems.push_back({at.name, at.line, at.column, std::string(option.path), *wrong, ""});
      failed.push_back(option.path);
      return;
    }
    loaded.origins[static_cast<std::size_t>(&option - options().data())] = given.origin;
  }
};

// Sorts the problems of the file by line. The other problems follow in their original order.
std::vector<Problem> sorted_by_line(const std::vector<Problem>& problems) {
  // Keeps the order of equal keys. Clang warns about std::stable_sort of libstdc++ 12.
  std::multimap<std::pair<int, int>, Problem> sorted;
  for (const auto& problem : problems)
    sorted.emplace(
        std::pair(problem.line == 0 ? std::numeric_limits<int>::max() : problem.line, problem.column),
        problem);
  std::vector<Problem> result;
  for (const auto& [place, problem] : sorted) result.push_back(problem);
  return result;
}

// It changes no setting that is an option, so it cannot override what the user has set.
void apply_profile(GossipSettings& gossip) {
  if (gossip.profile != GossipProfile::ringpop) return;
  swim::use_ringpop_messages(gossip);
  gossip.lifeguard = swim::plain_swim;
  gossip.newcomers = 0;
  gossip.label_nonce = false;
}

Findings read_config_file(const std::string& path, const FileReader& reader) {
  auto text = reader(path);
  if (text) return read_yaml(path, *text);
  return {{},
          {{path, 0, 0, "", "cannot read the file: " + text.error().message(),
            "-c takes the path of a YAML file"}}};
}

}  // namespace

std::string Origin::to_string() const {
  if (source == Source::built_in) return "default";
  return source == Source::file ? name + ":" + std::to_string(line) : name;
}

const Origin& Loaded::origin_of(std::string_view path) const {
  return origins[static_cast<std::size_t>(find_option(path) - options().data())];
}

std::string closest_path(const std::string& path) {
  std::vector<std::string> known;
  for (const auto& option : options()) {
    const std::string full(option.path);
    known.push_back(full);
    for (auto dot = full.find('.'); dot != full.npos; dot = full.find('.', dot + 1))
      known.push_back(full.substr(0, dot));
  }
  if (auto near = closest(path, known); !near.empty()) return near;
  // Right word, wrong section: suspect_timeout alone, or forward.suspect_timeout.
  const auto leaf = [](const std::string& full) { return full.substr(full.rfind('.') + 1); };
  const auto found = std::ranges::find(known, leaf(path), leaf);
  return found == known.end() ? "" : *found;
}

Result<Loaded, std::vector<Problem>> load(std::span<const std::string> arguments,
                                          const Environment& environment, const FileReader& reader) {
  const auto flags = read_flags(arguments);
  Loader loader;
  if (!flags.config_file.empty()) loader.apply(read_config_file(flags.config_file, reader));
  loader.apply(read_environment(environment));
  loader.apply(flags.findings);
  std::ranges::move(find_clashes(loader.loaded, loader.failed), std::back_inserter(loader.problems));
  if (!loader.problems.empty()) return sorted_by_line(loader.problems);
  apply_profile(loader.loaded.config.gossip);
  return std::move(loader.loaded);
}

Result<std::string> read_file(const std::string& path) {
  const auto system_error = [] { return boost::system::error_code(errno, boost::system::system_category()); };
  const std::unique_ptr<std::FILE, int (*)(std::FILE*)> file(std::fopen(path.c_str(), "rb"), &std::fclose);
  if (!file) return system_error();
  std::string text;
  std::array<char, 4096> piece{};
  while (const auto read = std::fread(piece.data(), 1, piece.size(), file.get()))
    text.append(piece.data(), read);
  if (std::ferror(file.get()) != 0) return system_error();  // a folder can be opened, but not read
  return text;
}

Environment environment(const char* const* environ) {
  Environment result;
  for (; environ != nullptr && *environ != nullptr; ++environ) {
    const std::string_view entry = *environ;
    const auto equals = entry.find('=');
    if (equals != entry.npos) result.emplace_back(entry.substr(0, equals), entry.substr(equals + 1));
  }
  return result;
}

}  // namespace ringside::config

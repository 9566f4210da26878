#include "daemon/config/load.hpp"

#include <algorithm>
#include <array>
#include <cctype>
#include <cerrno>
#include <cstdio>
#include <iterator>
#include <memory>
#include <tuple>

#include "daemon/base/limits.hpp"
#include "daemon/base/stable_sort.hpp"
#include "daemon/config/about.hpp"
#include "daemon/config/show.hpp"
#include "daemon/config/sources.hpp"

namespace ringside::config {
namespace {

// Holds the configuration while it is being loaded. Sources are applied from lowest to highest precedence, so
// the last one wins.
struct Loader {
  Loaded loaded;
  std::vector<Problem> problems;
  std::vector<std::string_view> failed;  // options whose last value was refused

  Loader() { loaded.origins.resize(options().size()); }

  void apply(const Findings& findings) {
    problems.insert(problems.end(), findings.problems.begin(), findings.problems.end());
    for (const auto& problem : findings.problems)
      if (const auto* option = find_option(problem.path)) failed.push_back(option->path);
    for (const auto& given : findings.given) apply_value(given);
  }

  void apply_value(const Given& given) {
    const auto& option = *given.option;
    std::erase(failed, option.path);
    if (auto error_text = assign(option, loaded.config, given.value)) {
      const auto& at = given.origin;
      problems.push_back({at.name, at.line, at.column, std::string(option.path), *error_text, ""});
      failed.push_back(option.path);
      return;
    }
    loaded.origins[static_cast<std::size_t>(&option - options().data())] = given.origin;
  }
};

// Sorts the problems of the file by line. The other problems follow in their original order.
bool is_reported_before(const Problem& a, const Problem& b) {
  return std::tuple(a.line == 0, a.line, a.column) < std::tuple(b.line == 0, b.line, b.column);
}

// Applies gossip.profile. It changes only settings that users cannot set, so it overrides no user's value.
void apply_profile(GossipSettings& gossip) {
  if (gossip.profile != GossipProfile::ringpop) return;
  swim::use_ringpop_messages(gossip);
  gossip.lifeguard = swim::plain_swim;
  gossip.newcomers = 0;
  gossip.label_nonce = false;
}

// Returns the default for app.origin. It uses the first host without a wildcard or, if there is none, the www
// subdomain of the first wildcard.
std::string origin_from_hosts(const std::vector<std::string>& hosts) {
  const auto exact = std::ranges::find_if(hosts, [](const auto& host) { return !host.starts_with('*'); });
  std::string origin = "https://" + (exact != hosts.end() ? *exact : "www" + hosts.front().substr(1));
  for (char& c : origin) c = static_cast<char>(std::tolower(c));
  return origin;
}

Findings read_config_file(const std::string& path, const FileReader& reader) {
  auto text = reader(path);
  if (text) return read_yaml(path, *text);
  return {{},
          {{path, 0, 0, "", "cannot read the file: " + text.error().message(),
            "-c takes the path of a YAML file"}}};
}

// Members that find each other in a database may be on any host, and the key keeps everyone else out.
bool is_peer_port_public_by_default(const Config& config) {
  return has_database(config) && config.join.seeds.empty() && authenticates_peers(config) &&
         config.security.tls.plain == PlainPeers::refuse;
}

}  // namespace

std::string Origin::to_string() const {
  if (source == Source::built_in) return "default";
  return source == Source::file ? name + ":" + std::to_string(line) : name;
}

const Origin& Loaded::origin_of(std::string_view path) const {
  return origins[static_cast<std::size_t>(find_option(path) - options().data())];
}

Result<Loaded, std::vector<Problem>> load(std::span<const std::string> arguments,
                                          const Environment& environment, const FileReader& reader) {
  const auto flags = read_flags(arguments);
  Loader loader;
  if (!flags.config_file.empty()) loader.apply(read_config_file(flags.config_file, reader));
  loader.apply(read_environment(environment));
  loader.apply(flags.findings);
  std::ranges::move(find_conflicts(loader.loaded, loader.failed), std::back_inserter(loader.problems));
  stable_sort(loader.problems, is_reported_before);
  if (!loader.problems.empty()) return loader.problems;
  Config& config = loader.loaded.config;
  apply_profile(config.gossip);
  if (!config.listen.ingress.empty() && loader.loaded.origin_of("drain.notice").source == Source::built_in)
    config.drain.notice = limits::ingress_notice;
  if (!config.ingress.hosts.empty() && loader.loaded.origin_of("app.origin").source == Source::built_in)
    config.app.origin = origin_from_hosts(config.ingress.hosts);
  if (is_peer_port_public_by_default(config) &&
      loader.loaded.origin_of("listen.peer").source == Source::built_in)
    config.listen.peer.replace(0, config.listen.peer.find(':'), "0.0.0.0");
  return std::move(loader.loaded);
}

std::string file_of(std::span<const std::string> arguments) {
  return read_flags(arguments).config_file;
}

std::vector<Change> changes(const Loaded& in_force, const Loaded& wanted) {
  std::vector<Change> all;
  for (const auto& option : options()) {
    if (value_of(option, in_force.config) == value_of(option, wanted.config)) continue;
    all.push_back({&option, show_value(option, in_force.config), show_value(option, wanted.config),
                   wanted.origin_of(option.path).to_string()});
  }
  return all;
}

Result<Loaded, std::vector<Problem>> with_reloadable_options(const Loaded& in_force, const Loaded& wanted) {
  Loaded merged = in_force;
  for (std::size_t i = 0; i < options().size(); ++i) {
    const Option& option = options()[i];
    if (!option.live) continue;
    // The result is ignored: a value that was loaded is valid, so assign() cannot fail.
    static_cast<void>(assign(option, merged.config, value_of(option, wanted.config)));
    merged.origins[i] = wanted.origins[i];
  }
  auto problems = find_conflicts(merged, {});
  // A flag may hold the default too, because that is how `ringside run` passes it on.
  const Source peer_source = in_force.origin_of("listen.peer").source;
  if (is_peer_port_public_by_default(in_force.config) &&
      merged.config.security.tls.plain != PlainPeers::refuse &&
      in_force.config.listen.peer.starts_with("0.0.0.0:") &&
      (peer_source == Source::built_in || peer_source == Source::flag)) {
    const Origin& origin = wanted.origin_of("security.tls.plain");
    problems.push_back({origin.name, origin.line, origin.column, "security.tls.plain",
                        "this would let other machines connect to listen.peer (" +
                            in_force.config.listen.peer + ") without a key or certificate",
                        "set listen.peer to the address that you want, and restart this member"});
  }
  if (problems.empty()) return merged;
  for (auto& problem : problems)
    problem.suggestion += std::string(problem.suggestion.empty() ? "" : "; ") +
                          "the other option keeps its old value until a restart";
  return problems;
}

Result<std::string> read_file(const std::string& path) {
  const auto system_error = [] { return boost::system::error_code(errno, boost::system::system_category()); };
  const std::unique_ptr<std::FILE, int (*)(std::FILE*)> file(std::fopen(path.c_str(), "rb"), &std::fclose);
  if (!file) return system_error();
  std::string text;
  std::array<char, 4096> piece{};
  while (const auto read = std::fread(piece.data(), 1, piece.size(), file.get()))
    text.append(piece.data(), read);
  if (std::ferror(file.get()) != 0) return system_error();  // e.g. a folder: it opens, but reads fail
  return text;
}

Environment environment(const char* const* environ) {
  Environment result;
  for (; environ != nullptr && *environ != nullptr; ++environ) {
    const std::string_view variable = *environ;
    const auto equals = variable.find('=');
    if (equals != variable.npos) result.emplace_back(variable.substr(0, equals), variable.substr(equals + 1));
  }
  return result;
}

}  // namespace ringside::config

// validate, config: check or print the configuration of `ringside agent`, without a daemon.
#include <string>
#include <vector>

#include "daemon/cli/output.hpp"
#include "daemon/config/show.hpp"

namespace ringside::cli {

config::Loaded load_settings(Terminal& terminal, std::span<const std::string> arguments) {
  auto loaded = config::load(arguments, terminal.environment, config::read_file);
  if (loaded) return std::move(*loaded);
  terminal.err << config::render_problems(loaded.error());
  throw Stop(usage, "");
}

namespace {

// Returns warnings about settings that are valid but probably unintended.
std::vector<std::string> notes(const config::Config& config) {
  std::vector<std::string> all;
  for (std::size_t i = 0; i < config.routes.size(); ++i)
    if (config.routes[i].key.find("{cookie:session}") != std::string::npos)
      all.push_back(
          "route " + std::to_string(i + 1) +
          ": many frameworks store the data of a session in the cookie \"session\", so its value changes. "
          "Use session: {cookie: session} instead of a key if the app sets this cookie.");
  return all;
}

}  // namespace

int validate(Terminal& terminal, const Arguments& arguments) {
  if (arguments.rest.empty()) throw Stop(usage, "missing argument; usage: ringside validate -c FILE");
  const auto found = notes(load_settings(terminal, arguments.rest).config);
  print(terminal, arguments, Json{{"valid", true}, {"notes", found}}.dump(), "", [&] {
    std::string text = "the configuration is valid\n";
    for (const auto& note : found) text += "note: " + note + "\n";
    return text;
  });
  return ok;
}

int config(Terminal& terminal, const Arguments& arguments) {
  const std::string what = arguments.rest.empty() ? "" : arguments.rest[0];
  if (what == "default") {
    terminal.out << config::generate_yaml();
    return ok;
  }
  if (what != "show") throw Stop(usage, "use `ringside config show [--origin]` or `ringside config default`");
  const auto loaded = load_settings(terminal, std::span(arguments.rest).subspan(1));
  const bool origin = arguments.has("--origin");
  print(terminal, arguments, config::show_json(loaded, origin), "",
        [&] { return config::show(loaded, origin); });
  return ok;
}

}  // namespace ringside::cli

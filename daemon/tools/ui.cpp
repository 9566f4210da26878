// ui: opens the page of a node's API in the user's browser.
#include <algorithm>

#include "daemon/cli/api_client.hpp"
#include "daemon/run/process.hpp"

namespace ringside::tools {

using namespace cli;

int ui(Terminal& terminal, const Arguments& arguments) {
  const Endpoint api = api_address(terminal, arguments);
  if (api.address.is_unix())
    throw Stop(usage, "browsers cannot reach a unix socket; add an address to listen.api, as 127.0.0.1:7600");
  [[maybe_unused]] const auto page = ask(api, request_for(terminal, "/ui"));  // a failure names the remedy
  const std::string link = (api.address.tls ? "" : "http://") + api.address.to_string() + "/ui";
  terminal.out << link << "\n";
  const bool has_screen = std::ranges::any_of(terminal.environment, [](const auto& variable) {
    return variable.first == "DISPLAY" || variable.first == "WAYLAND_DISPLAY";
  });
  if (has_screen &&
      !run::start_process(
          {.words = {"xdg-open", link}, .environment = terminal.environment, .output = "/dev/null"}))
    terminal.err << "there is no xdg-open here; open the link in a browser\n";
  return ok;
}

}  // namespace ringside::tools

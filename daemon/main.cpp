// The program begins here. The command `agent` (the daemon) is in app/; all others are in cli/ and tools/.
#include <span>

#include "daemon/app/agent.hpp"
#include "daemon/app/features.hpp"
#include "daemon/cli/cli.hpp"
#include "daemon/tools/tools.hpp"

int main(int argc, char** argv) {
  const std::span<const char* const> args(argv + 1, argc > 1 ? static_cast<std::size_t>(argc - 1) : 0);
  using namespace ringside;
  return cli::run(args, {.agent = app::run_agent,
                         .tools = tools::commands(),
                         .extensions = app::command_line_extensions(),
                         .schema = &app::schema()});
}

#pragma once

#include <catch2/catch.hpp>

#include "tests/support/cli_run.hpp"

namespace ringside::test {

// Checks that `ringside help` lists the command, and that the command has help of its own.
inline void check_help(const std::string& name) {
  CAPTURE(name);
  CHECK_THAT(run_cli({"help"}).out, Catch::Contains("ringside " + name));
  const auto help = run_cli({name, "--help"});
  CHECK(help.exit == 0);
  CHECK_THAT(help.out, Catch::StartsWith("ringside " + name));
  CHECK(run_cli({"help", name}).out == help.out);
}

}  // namespace ringside::test

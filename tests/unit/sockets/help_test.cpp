#include "tests/unit/cli/help.hpp"

namespace ringside::help_test {

TEST_CASE("help lists `ringside sockets`, which has help of its own") {
  test::check_help("sockets");
}

}  // namespace ringside::help_test

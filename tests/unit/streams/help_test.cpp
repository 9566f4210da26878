#include "tests/unit/cli/help.hpp"

namespace ringside::help_test {

TEST_CASE("help lists `ringside stream`, which has help of its own") {
  test::check_help("stream");
}

}  // namespace ringside::help_test

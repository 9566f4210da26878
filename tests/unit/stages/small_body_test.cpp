#include "tests/unit/stages/rig.hpp"

namespace small_body_test {

using namespace stages_rig;

TEST_CASE("a request does not take the turn while its small body is incomplete") {
  Rig rig(with_turns);
  Caller& slow = rig.send({.path = "/slow", .body = "ab", .missing = 1});
  rig.send({.path = "/quick"});
  rig.at(0).respond();
  CHECK(rig.sent() == "app/quick");
  slow.exchange->body("c");
  slow.exchange->body_end({});
  CHECK(rig.at(1).body == "abc");
}

}  // namespace small_body_test

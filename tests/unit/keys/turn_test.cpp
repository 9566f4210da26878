#include "daemon/keys/turn.hpp"

#include <catch2/catch.hpp>

namespace turn_test {

using namespace ringside::keys;

TEST_CASE("a read asks for a turn of its own after a conflict") {
  Turn turn;
  for (const bool is_first : {true, false}) {
    CHECK(turn.ask({.is_read = true}, {}).may_share == is_first);
    turn.granted({}, true);
    CHECK(turn.committed(Committed::changed) == Turn::End::run_again);
    CHECK(turn.conflicted() == is_first);
  }
}

TEST_CASE("a turn with an unsure commit runs again only if its response is stored") {
  const bool is_stored = GENERATE(false, true);
  Turn turn;
  CHECK(turn.ask({.repeat = {0, is_stored}}, {}).takes_turn);
  turn.queued();
  turn.granted({}, true);
  CHECK(turn.start() == (is_stored ? Turn::Start::run_and_record : Turn::Start::run));
  REQUIRE(turn.responded(200, false) == is_stored);
  CHECK(turn.occupies_app(false) == is_stored);
  if (is_stored) turn.gathering_ended();
  CHECK(turn.committed(Committed::waits) == Turn::End::wait);
  CHECK(turn.settled(CommitResult::unsure) == (is_stored ? Turn::End::run_again : Turn::End::fail));
  CHECK(turn.is(Turn::State::idle));
}

}  // namespace turn_test

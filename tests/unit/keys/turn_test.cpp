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

TEST_CASE("a delivery asks for an exclusive turn, unless its key is an adapter's") {
  CHECK_FALSE(Turn().ask({.repeat = {1, 1}}, {}).is_exclusive);
  for (const bool is_own : {false, true})
    CHECK(Turn().ask({.delivery = {1, 1}, .is_own_delivery = is_own}, {}).is_exclusive);
  Turn of_actor;
  of_actor.set_rules({.has_state_fields = false});
  CHECK_FALSE(of_actor.ask({.delivery = {1, 1}}, {}).is_exclusive);
}

TEST_CASE("an observer takes no turn, and has none to lend to its calls") {
  Turn turn;
  const Access access =
      turn.ask({.transaction_id = 7, .is_read = GENERATE(false, true), .observes = true}, {});
  CHECK((!access.takes_turn && !access.may_share && access.reads_only && access.transaction_id == 0));
  turn.granted({}, true);
  CHECK_FALSE(turn.occupies_app(true));
  CHECK_FALSE(turn.responded(200, true));
}

}  // namespace turn_test

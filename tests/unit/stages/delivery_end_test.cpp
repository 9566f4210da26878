#include "daemon/worker/state/delivery_end.hpp"

#include <catch2/catch.hpp>

namespace delivery_end_test {

using namespace ringside;
using namespace std::chrono_literals;

const WallTime now{1000h};

TEST_CASE("the end of a delivery follows from its message, its result and the key's place") {
  using enum worker::DeliveryEnd;
  using enum worker::OwnResult::End;
  const keys::Message alarm{keys::alarm_id(now), "k"}, own{{1, 1}, "k"}, other{{1, 1}, "other"};
  const struct {
    const keys::Message& message;
    worker::OwnResult::End end;
    const char* attempts;
    worker::DeliveryEnd if_served, if_moved;
  } rows[] = {
      {alarm, done, "1", removed_by_turn, removed_by_turn},
      {alarm, failed, "1", alarm_failed, alarm_failed},
      {alarm, stale, "2", cancelled, cancelled},
      {alarm, moved, "1", elsewhere, elsewhere},
      {own, done, "1", removed_by_turn, removed_by_turn},
      {own, failed, "1", record_failure, record_failure},
      {own, stale, "1", cancelled, cancelled},
      {own, stale, "2", cancelled_after_attempt, cancelled_after_attempt},
      {own, moved, "1", elsewhere, elsewhere},
      {other, done, "1", remove, elsewhere},
      {other, failed, "1", record_failure, elsewhere},
      {other, stale, "1", record_failure, elsewhere},
      {other, moved, "1", record_failure, elsewhere},
  };
  for (const auto& row : rows) {
    CAPTURE(&row - rows);
    const worker::OwnResult result{.end = row.end, .field = row.attempts};
    CHECK(end_of_delivery("k", row.message, result, [] { return true; }) == row.if_served);
    CHECK(end_of_delivery("k", row.message, result, [] { return false; }) == row.if_moved);
  }
}

TEST_CASE("the pause after a failed delivery grows unless the app is overloaded") {
  Rng rng(1);
  const keys::Message message{.id = {1, 1}, .due = now, .failures = 5, .failing_since = now};
  CHECK(worker::after_failure(message, {.cause = "status 500"}, now, rng).due - now == keys::pause_after(6));
  CHECK(worker::after_failure(message, {.cause = "overloaded"}, now, rng).due - now < 2s);
  CHECK(worker::after_failure(message, {.cause = "status 400", .is_final = true}, now, rng).is_dead());
}

}  // namespace delivery_end_test

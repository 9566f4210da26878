#include "daemon/messages/delivery_end.hpp"

#include <catch2/catch.hpp>

namespace delivery_end_test {

using namespace ringside;
using namespace std::chrono_literals;
using Outcome = messages::OwnResult::Outcome;

const WallTime now{1000h};

messages::OwnResult result_for(int status, std::vector<http::Field> fields = {}) {
  http::ResponseHead head;
  head.status = status;
  head.fields = std::move(fields);
  return messages::result_of(head, [] { return now; });
}

TEST_CASE("the end of a delivery follows from its message, its result and the key's place") {
  using enum messages::DeliveryEnd;
  using enum messages::OwnResult::End;
  const messages::Message alarm{messages::alarm_id(now), "k"}, own{{1, 1}, "k"}, other{{1, 1}, "other"};
  const struct {
    const messages::Message& message;
    messages::OwnResult::End end;
    const char* attempts;
    messages::DeliveryEnd if_served, if_moved;
    bool is_marked = false;
    Outcome outcome = Outcome::failed;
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
      {other, stale, "1", cancelled, cancelled},
      {other, stale, "2", cancelled, cancelled},
      {other, moved, "1", record_failure, elsewhere},
      // A mark that stayed would count as a crash.
      {alarm, failed, "1", record_failure, record_failure, true},
      {alarm, moved, "1", record_failure, record_failure, true},
      {own, moved, "1", record_failure, record_failure, true},
      {own, done, "1", removed_by_turn, removed_by_turn, true},
      {own, stale, "1", cancelled, cancelled, true},
      {other, failed, "1", record_failure, elsewhere, true},
      {alarm, failed, "1", record_failure, record_failure, false, Outcome::app_ended},
  };
  for (const auto& row : rows) {
    CAPTURE(&row - rows);
    const messages::OwnResult result{.end = row.end, .outcome = row.outcome, .field = row.attempts};
    CHECK(end_of_delivery("k", row.message, result, row.is_marked, [] { return true; }) == row.if_served);
    CHECK(end_of_delivery("k", row.message, result, row.is_marked, [] { return false; }) == row.if_moved);
  }
}

TEST_CASE("the outcome of a failed attempt follows from the app's status or from ringside's error") {
  using enum Outcome;
  const struct {
    Outcome outcome;
    std::vector<int> statuses;
    std::vector<std::string> errors, grpc_statuses;
  } rows[] = {
      {busy, {}, {"overloaded", "key_queue_full"}, {}},
      {unavailable, {}, {"app_down", "no_owner", "peer_unreachable", "draining"}, {}},
      {timed_out, {}, {"timeout"}, {}},
      {failed, {408, 429, 500, 503}, {"state_changed", "unknown"}, {"2", "10", "14"}},
      {closed, {}, {"app_error"}, {}},
      {no_handler, {404, 405}, {}, {}},
      {refused, {302, 400, 401, 409, 422}, {}, {"3", "5", "16"}},
      {app_ended, {}, {"app_ended"}, {}},
  };
  for (const auto& row : rows) {
    const auto check = [&row](const messages::OwnResult& result, const std::string& cause) {
      CAPTURE(cause);
      CHECK((result.end == messages::OwnResult::End::failed && result.cause == cause));
      CHECK(result.outcome == row.outcome);
      CHECK(result.was_not_run() == (row.outcome == busy || row.outcome == unavailable));
    };
    for (const int status : row.statuses) check(result_for(status), "status " + std::to_string(status));
    for (const auto& error : row.errors) check(result_for(503, {{"Ringside-Error", error}}), error);
    for (const auto& code : row.grpc_statuses)
      check(result_for(200, {{"grpc-status", code}}), "grpc-status " + code);
  }
}

TEST_CASE("the result of an attempt has its end, the app's Retry-After, and no query of a redirect") {
  using enum messages::OwnResult::End;
  CHECK(result_for(204).end == done);
  CHECK(result_for(200, {{"grpc-status", "0"}}).end == done);
  CHECK(messages::result_of_grpc("").end == failed);
  CHECK(result_for(412, {{"Ringside-Error", "state_differs"}}).end == stale);
  const auto elsewhere = result_for(421, {{"Ringside-Error", "not_owner"}});
  CHECK((elsewhere.end == moved && elsewhere.outcome == Outcome::busy));
  CHECK(result_for(429, {{"Retry-After", "90"}}).retry_after == 90s);
  CHECK(result_for(503, {{"Retry-After", "Wed, 11 Feb 1970 17:00:00 GMT"}}).retry_after == 1h);
  CHECK(result_for(302, {{"Location", "/login?secret"}}).cause == "status 302, a redirect to /login");
  CHECK(std::string(result_for(302, {{"Location", "/in"}}).remedy).find("from login") != std::string::npos);
}

}  // namespace delivery_end_test

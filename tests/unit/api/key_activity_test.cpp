#include <catch2/catch.hpp>

#include "daemon/api/stats.hpp"
#include "tests/support/api_call.hpp"
#include "tests/support/view.hpp"

namespace key_activity_test {

using namespace ringside;
using namespace std::chrono_literals;
using test::Json;

namespace {

void add(api::Stats& stats, const std::string& key, int requests, Duration waited, Duration app) {
  api::KeyLoad& load = stats.key_loads[{0, key}];
  load.bytes = key.size();
  for (int i = 0; i < requests; ++i) load.times.add(obs::KeyTimes::of_request(waited, app, 0s));
}

std::string report_of(const api::Stats& stats) {
  return api::report({.view = test::sample_view(), .metrics = obs::Metrics(), .now = test::sample_now()},
                     stats);
}

}  // namespace

TEST_CASE("keys are listed by the mean time of their requests, over all members") {
  api::Stats here, there;
  for (int i = 0; i < 30; ++i) add(here, "busy" + std::to_string(i), 1000, 0s, 5ms);
  add(here, "queued", 2, 400ms, 100ms);
  add(here, "", 1, 2s, 0s);  // requests without a key count only for the longest wait
  add(there, "slow", 1, 0s, 1s);
  const Json cluster = test::json_of(api::cluster_answer(
      test::sample_view(),
      std::vector<api::MemberReport>{{"127.0.0.1:7601", report_of(here)},
                                     {"127.0.0.1:7603", report_of(there)},
                                     {"127.0.0.1:7605", R"({"slow_keys":[1,{"app_ms":"x"}]})"}}));
  REQUIRE(cluster["slow_keys"].size() == limits::slow_keys_shown);
  CHECK(cluster["slow_keys"][0]["key"] == "slow");
  CHECK(cluster["slow_keys"][1]["key"] == "queued");
  CHECK(cluster["slow_keys"][1]["waited_ms"] == 400.0);
  CHECK(cluster["members"][0]["report"]["longest_wait_ms"] == 2000.0);
}

TEST_CASE("the answer for a key joins what the members report, and names those that were silent") {
  api::Stats holder;
  holder.inquiry = {
      "k", true, {{"2", "GET", "/b", obs::Step::turn, 1s, 1s}, {"1", "POST", "/a", obs::Step::app, 2s, 2s}}};
  add(holder, "k", 2, 0s, 1s);
  holder.key_loads.begin()->second.waiting = 1;
  const auto view = test::sample_view();
  const Json key = test::json_of(
      api::key_answer(view, {"k"}, std::string("no connection"),
                      std::vector<api::MemberReport>{{"127.0.0.1:7601", R"({"holds":false})"},
                                                     {"127.0.0.1:7603", api::key_report(view, holder)},
                                                     {"127.0.0.1:7605"}}));
  CHECK(key["pinned_to"] == "laptop-2");
  CHECK(key["waiting"] == 1);
  CHECK(key["requests"][0]["step"] == "app");
  CHECK(key["requests"][1]["step"] == "turn");
  CHECK(key["alarm_error"] == "no connection");
  CHECK(key["silent"] == Json::array({"laptop-3"}));
}

TEST_CASE("a question about a key carries any bytes, and a malformed one is refused") {
  const auto read =
      api::read_key_report_request(api::to_json(api::KeyReportRequest{"%\xFF", test::sample_now()}));
  REQUIRE(read.has_value());
  CHECK(std::tie(read->key, read->at) == std::tuple("%\xFF", test::sample_now()));
  for (const char* wrong : {"", "[]", R"({"key":"k"})", R"({"key":"","at":"2026-01-01T00:00:00Z"})"})
    CHECK(!api::read_key_report_request(wrong));
}

}  // namespace key_activity_test

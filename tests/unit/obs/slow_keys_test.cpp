#include "daemon/obs/slow_keys.hpp"

#include <catch2/catch.hpp>
#include <map>

#include "daemon/ring/hash.hpp"

namespace slow_keys_test {

using namespace ringside;
using namespace std::chrono_literals;

namespace {

const Instant start = Instant() + 1h;

void count(obs::SlowKeys& keys, const std::string& key, Duration app, Instant now = start) {
  keys.count(key, ring::fingerprint32(key), obs::KeyTimes::of_request(0s, app, 0s), now);
}

std::map<std::string, obs::KeyTimes> kept(const obs::SlowKeys& keys, Instant now = start) {
  std::map<std::string, obs::KeyTimes> all;
  keys.for_each(now,
                [&](const obs::SlowKeys::Slot& slot) { all[std::string(slot.shown())].add(slot.times); });
  return all;
}

}  // namespace

TEST_CASE("the times of a key's requests add up, and a wait includes the commit") {
  obs::SlowKeys keys;
  CHECK(kept(keys).empty());
  keys.count("k", 1, obs::KeyTimes::of_request(3s, 1s, 2s), start);
  keys.count("k", 1, obs::KeyTimes::of_request(0s, 7s, 0s), start);
  const obs::KeyTimes sum = kept(keys).at("k");
  CHECK(std::tuple(sum.requests, sum.waited, sum.app, sum.commit) == std::tuple(2U, 3s, 8s, 2s));
  CHECK(std::tuple(sum.mean_waited(), sum.mean_app(), sum.mean_commit()) == std::tuple(1500ms, 4s, 2s));
  CHECK(std::tuple(sum.longest, sum.longest_wait) == std::tuple(7s, 5s));
}

TEST_CASE("many fast keys do not displace a slow one, whenever it comes") {
  obs::SlowKeys keys;
  count(keys, "early", 1s);
  for (int i = 0; i < 50'000; ++i) count(keys, std::to_string(i), 1ms + i * 1us);
  count(keys, "late", 1s);
  const auto all = kept(keys);
  CHECK(all.size() == limits::slow_keys_kept);
  CHECK((all.contains("early") && all.contains("late")));
}

TEST_CASE("keys with the same hash are counted apart, and a long key is kept truncated") {
  obs::SlowKeys keys;
  const std::string longer(limits::hot_key_bytes + 1, 'k');
  for (const std::string& key : {std::string("a"), std::string("b"), longer, longer})
    keys.count(key, 7, obs::KeyTimes::of_request(0s, 1s, 0s), start);
  CHECK(kept(keys).size() == 3);
  CHECK(kept(keys).at(longer.substr(1)).requests == 2);
}

TEST_CASE("a request is shown for at least one period and less than two, with or without later requests") {
  const auto period = limits::slow_keys_period;
  const Duration next =
      GENERATE_COPY(Duration(1ms), Duration(period), Duration(2 * period - 1ms), Duration(9 * period));
  obs::SlowKeys keys;
  count(keys, "old", 1s);
  CHECK(kept(keys, start + next).contains("old") == (next < 2 * period));
  count(keys, "new", 1s, start + next);
  CHECK(kept(keys, start + next).contains("old") == (next < 2 * period));
  CHECK(kept(keys, start + next + period).contains("new"));
  CHECK(kept(keys, start + next + 2 * period).empty());
}

}  // namespace slow_keys_test

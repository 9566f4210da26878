#include "daemon/base/retry_after.hpp"

#include <catch2/catch.hpp>
#include <set>

namespace ringside::retry_after_test {

using namespace std::chrono_literals;

TEST_CASE("Retry-After is seconds or a date, and is at most a day") {
  constexpr WallTime now{784'111'777s};  // Sun, 06 Nov 1994 08:49:37 GMT
  for (const auto& [text, pause] : std::vector<std::pair<std::string, Millis>>{
           {"0", 0s},
           {"120", 2min},
           {"86401", 24h},
           {"99999999999999", 24h},
           {"-5", 0s},
           {"", 0s},
           {"soon", 0s},
           {"Sun, 06 Nov 1994 08:50:38 GMT", 61s},
           {"Sun, 06 Nov 1994 08:49:36 GMT", 0s},
           {"Fri, 31 Dec 1999 23:59:59 GMT", 24h},
           {"Sun, 06 Nov 1994 08:50:38 CET", 0s},
           {"Sun, 06 Nov 1994 08:50:38", 0s},
           {"Sun, 32 Nov 1994 08:50:38 GMT", 0s},
           {"Sun, 06 Now 1995 08:50:38 GMT", 0s},
           {"Sun, 06 c12 1995 08:50:38 GMT", 0s},
       }) {
    CAPTURE(text);
    CHECK(parse_retry_after(text, now).count() == pause.count());
  }
}

TEST_CASE("jitter adds up to a quarter of a pause") {
  Rng rng(1);
  std::set<std::int64_t> found;
  for (int i = 0; i < 100; ++i) found.insert(with_jitter(12ms, rng).count());
  CHECK(found == std::set<std::int64_t>{12, 13, 14, 15});
  CHECK(with_jitter(0ms, rng).count() == 0);
}

}  // namespace ringside::retry_after_test

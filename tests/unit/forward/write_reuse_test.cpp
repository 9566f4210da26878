// When requests that must not run twice use kept connections (decisions/0087).
#include "daemon/forward/write_reuse.hpp"

#include <catch2/catch.hpp>

namespace write_reuse_test {

using namespace ringside;
using namespace std::chrono_literals;
using forward::WriteReuse;
using Verdict = WriteReuse::Verdict;

constexpr Instant start(1h);

// Checks that a trial is due at `now`, and plays it. Returns the time at which reuse begins.
Instant pass_trial(WriteReuse& reuse, Instant now) {
  CHECK(reuse.verdict(now) == Verdict::trial);
  CHECK(reuse.wants_trial());
  reuse.kept(now);
  CHECK_FALSE(reuse.wants_trial());
  const Instant end = now + limits::app_idle_time;
  reuse.kept(end - 1ms);  // does not extend the trial
  CHECK(reuse.verdict(end - 1ms) == Verdict::no);
  CHECK(reuse.verdict(end) == Verdict::yes);
  return end;
}

TEST_CASE("writes reuse connections after a trial, which begins with the first kept connection") {
  WriteReuse reuse;
  CHECK(reuse.verdict(start) == Verdict::trial);
  CHECK(reuse.verdict(pass_trial(reuse, start + 1h) + 1000h) == Verdict::yes);
}

TEST_CASE("a connection that the app closes during or after the trial pauses reuse, until another trial") {
  WriteReuse reuse;
  reuse.kept(start);
  const Instant closed = start + GENERATE(Duration(1ms), Duration(1h)), end = closed + limits::app_doubt_time;
  reuse.doubt(closed);
  reuse.kept(end - 1ms);  // no trial begins during the pause
  CHECK(reuse.verdict(end - 1ms) == Verdict::no);
  pass_trial(reuse, end);
}

TEST_CASE("each incident with lost requests pauses reuse for longer") {
  WriteReuse reuse;
  Instant now = start;
  for (const Duration pause : std::initializer_list<Duration>{1min, 1h, 24h, 24h}) {
    now = pass_trial(reuse, now);
    CHECK(reuse.lost(now) == pause);
    CHECK(reuse.lost(now + pause - 1ms) == Duration());  // the same incident
    reuse.doubt(now + 1s);                               // does not shorten the pause
    now += pause;
    CHECK(reuse.verdict(now - 1ms) == Verdict::no);
  }
}

TEST_CASE("what is known about an app is forgotten when it is down") {
  WriteReuse reuse;
  const Instant now = pass_trial(reuse, start);
  if (GENERATE(false, true)) (void)reuse.lost(now);
  reuse.forget();
  CHECK(reuse.lost(pass_trial(reuse, now)) == 1min);
}

TEST_CASE("servers that discard requests are known by their Server field") {
  for (const auto* server : {"Apache", "Apache/2.4.62 (Debian)", "lighttpd", "lighttpd/1.4.69"})
    CHECK(forward::discards_requests(server));
  for (const auto* server : {"", "Apache-Coyote/1.1", "Apache Tomcat", "nginx/1.22.1", "uvicorn"})
    CHECK_FALSE(forward::discards_requests(server));
}

}  // namespace write_reuse_test

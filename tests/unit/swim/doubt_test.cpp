// Deaths that only an untrusted member reports (UntrustedReporters): live members stay in the ring, and
// dead members are still removed.
#include "node_support.hpp"

namespace doubt_test {

using namespace ringside;
using namespace ringside::swim;

namespace {

const std::string doubtful = "10.0.0.2:7601";
const std::string accused = "10.0.0.3:7601";
const std::string helper = "10.0.0.4:7601";

// A node for which `doubtful` is a suspect.
struct Doubting : Bench {
  explicit Doubting(Config config) : Bench(std::move(config)) {
    join_cluster({doubtful, accused, helper});
    ping({say(doubtful, Status::suspect, today_ms - 1000)});
  }
  // The untrusted member reports the accused as faulty.
  void told() {
    ping({{accused, Status::faulty, today_ms - 1000, doubtful, today_ms - 1000, {}}});
    CHECK(status(accused) == Status::suspect);
    CHECK(notices<RingInputChanged>().empty());
  }
  // Advances time until the accused is faulty here. The accused is dead, and the others respond.
  Duration until_removed(Errc dead) {
    const Instant start = now.steady;
    while (status(accused) != Status::faulty) {
      REQUIRE(now.steady - start < 60s);
      tick();
      answer_all(accused, dead);
    }
    return now.steady - start;
  }

  // Only the member at `lost` fails.
  void answer_all(const std::string& lost, Errc dead) {
    for (std::vector<Send> sends = out.sends; !sends.empty();) {
      std::vector<Send> more;
      for (const Send& send : sends) {
        if (send.to == lost)
          fail(send, dead);
        else if (const auto* asked = std::get_if<ringpop::PingReq>(&send.body))
          answer(
              send,
              ringpop::PingReqResponse{
                  {}, asked->target != lost, asked->target, asked->target == lost && dead == Errc::refused});
        else
          answer(send, ringpop::PingResponse{{}, node.checksum(), send.to, 1});
        more.insert(more.end(), out.sends.begin(), out.sends.end());
      }
      sends = std::move(more);
    }
  }
};

Config with_doubt() {
  Config config = quiet();
  config.heal.doubt = 10s;
  return config;
}

}  // namespace

TEST_CASE("a death that only an untrusted member reports is believed after our own probe") {
  Doubting bench(with_doubt());
  bench.told();
  CHECK(bench.until_removed(Errc::refused) < 2s);  // a turn of the rotation, and the witnesses
}

TEST_CASE("without proof of death an untrusted report is believed after the suspect timeout") {
  Config config = with_doubt();
  config.proof_of_death = false;
  config.lifeguard = plain_swim;
  Doubting bench(config);
  bench.told();
  const Duration took = bench.until_removed(Errc::timed_out);
  CHECK(took >= config.suspect_timeout);
  CHECK(took <= config.suspect_timeout + 10ms);
}

TEST_CASE("the accused refutes and never leaves the ring; without the option the report is believed") {
  Doubting bench(with_doubt());
  bench.told();
  bench.ping({say(accused, Status::alive, today_ms)});
  CHECK(bench.status(accused) == Status::alive);
  CHECK(bench.notices<RingInputChanged>().empty());

  Doubting believing{quiet()};
  believing.ping({{accused, Status::faulty, today_ms - 1000, doubtful, today_ms - 1000, {}}});
  CHECK(believing.status(accused) == Status::faulty);
}

TEST_CASE("a member that has refuted remains untrusted for a while") {
  for (const bool later : {false, true}) {
    Doubting bench(with_doubt());
    bench.ping({say(doubtful, Status::alive, today_ms)});
    if (later) bench.pass(10s);
    bench.ping({{accused, Status::faulty, today_ms - 1000, doubtful, today_ms, {}}});
    CHECK(bench.status(accused) == (later ? Status::faulty : Status::suspect));
  }
}

TEST_CASE("a member outside the ring is untrusted, because nobody suspects it while it is cut off") {
  Doubting bench(with_doubt());
  bench.ping({say(doubtful, Status::leave, today_ms)});
  bench.pass(10s);
  // After a long split it has made tombstones of the faulty members.
  bench.ping(
      {{accused, GENERATE(Status::faulty, Status::tombstone), today_ms - 1000, doubtful, today_ms, {}}});
  CHECK(bench.status(accused) == Status::suspect);
}

TEST_CASE("a member that enters the ring is trusted at once, unless it was silent") {
  const bool was_silent = GENERATE(false, true);
  Doubting bench(with_doubt());
  bench.ping({say(doubtful, Status::leave, today_ms)});
  for (const Instant end = bench.now.steady + 30s; bench.now.steady < end;) {
    bench.tick();
    bench.answer_all(was_silent ? doubtful : "", Errc::timed_out);
  }
  bench.ping({say(doubtful, Status::alive, today_ms + 1)});
  bench.ping({{accused, Status::faulty, today_ms - 1000, doubtful, today_ms + 1, {}}});
  CHECK(bench.status(accused) == (was_silent ? Status::suspect : Status::faulty));
}

TEST_CASE("an untrusted member is believed about itself and about its previous process") {
  const ringpop::Labels name{{std::string(ringpop::identity_label), "a"}};
  const std::string dead = GENERATE(doubtful, accused);
  Doubting bench(with_doubt());
  bench.ping(
      {say(accused, Status::alive, today_ms - 900, name), say(doubtful, Status::suspect, today_ms, name)});
  bench.ping({{dead, Status::faulty, today_ms, doubtful, today_ms, name}});
  CHECK(bench.status(dead) == Status::faulty);
}

}  // namespace doubt_test

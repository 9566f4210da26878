#include "daemon/forward/pulse.hpp"

#include <catch2/catch.hpp>

namespace pulse_test {

using ringside::forward::Pulse;

TEST_CASE("an idle peer is pinged, and counts as silent after another interval without data") {
  Pulse pulse;
  CHECK_FALSE(pulse.on_tick());  // data was read in this interval
  CHECK(pulse.on_tick());
  CHECK_FALSE(pulse.silent());
  CHECK_FALSE(pulse.on_tick());
  CHECK(pulse.silent());
  CHECK_FALSE(pulse.on_tick());
  CHECK(pulse.silent());
  pulse.heard();
  CHECK_FALSE(pulse.silent());
  CHECK_FALSE(pulse.on_tick());
}

TEST_CASE("a peer that answers every ping never counts as silent") {
  Pulse pulse;
  for (int i = 0; i < 100; ++i) {
    if (pulse.on_tick()) pulse.heard();
    CHECK_FALSE(pulse.silent());
  }
}

TEST_CASE("doubt about a peer triggers one immediate ping") {
  Pulse pulse;
  CHECK(pulse.probe_now());
  CHECK_FALSE(pulse.probe_now());
  CHECK_FALSE(pulse.on_tick());
  CHECK(pulse.silent());
  CHECK_FALSE(pulse.probe_now());
}

}  // namespace pulse_test

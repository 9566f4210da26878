#include "daemon/forward/pulse.hpp"

#include <catch2/catch.hpp>

namespace pulse_test {

using ringside::forward::Pulse;

TEST_CASE("an idle peer is pinged, and counts as silent after another interval without data") {
  Pulse pulse;
  CHECK_FALSE(pulse.on_time());  // data was read in this interval
  CHECK(pulse.on_time());
  CHECK_FALSE(pulse.silent());
  CHECK_FALSE(pulse.on_time());
  CHECK(pulse.silent());
  CHECK_FALSE(pulse.on_time());
  CHECK(pulse.silent());
  pulse.heard();
  CHECK_FALSE(pulse.silent());
  CHECK_FALSE(pulse.on_time());
}

TEST_CASE("a peer that answers every ping never counts as silent") {
  Pulse pulse;
  for (int i = 0; i < 100; ++i) {
    if (pulse.on_time()) pulse.heard();
    CHECK_FALSE(pulse.silent());
  }
}

TEST_CASE("doubt about a peer triggers one immediate ping") {
  Pulse pulse;
  CHECK(pulse.doubt());
  CHECK_FALSE(pulse.doubt());
  CHECK_FALSE(pulse.on_time());
  CHECK(pulse.silent());
  CHECK_FALSE(pulse.doubt());
}

}  // namespace pulse_test

// The options `gossip.*`. Their defaults are defined only here: both the daemon's configuration
// (config/config.hpp) and that of the SWIM core hold this struct. config/options.cpp describes each option.
#pragma once

#include <cstdint>

#include "daemon/base/percent.hpp"
#include "daemon/base/time.hpp"

namespace ringside::swim {

enum class ChecksumDialect : std::uint8_t { go, node };

// Lifeguard (local_health.hpp): each part can be switched off by itself.
struct Lifeguard {
  int health_max = 3;
  int confirmations = 2;
  int suspect_factor = 6;
  bool buddy = true;
  bool oversleep = true;
};
inline constexpr Lifeguard plain_swim{0, 0, 1, false, false};  // all of it switched off

struct Damping {  // damping.hpp
  bool enabled = true;
  int suppress = 5000;  // points
  int reuse = 2500;
  Millis half_life{300'000};
  Percent max_share{10};  // of the members
};

struct Settings {
  Millis period{200};
  Millis ping_timeout{1500};
  Millis ping_timeout_min{300};
  Millis ping_req_timeout{5000};
  int ping_req_size = 3;
  Millis suspect_timeout{5000};
  ChecksumDialect checksum = ChecksumDialect::go;
  struct {
    Millis faulty{3'600'000};
    Millis tombstone{300'000};
  } reap;
  struct {
    Millis period{30'000};
    Millis lonely_period{1000};
    Millis doubt{10'000};
  } heal;
  bool catch_up = true;
  int death_fanout = 5;
  int retransmit_mult = 10;    // times log10 of the members
  Millis full_sync_pause{10};  // for each row of the list
  Lifeguard lifeguard;
  bool proof_of_death = true;
  Damping damping;
  int newcomers = 60;  // per minute; 0: no limit
  bool verify_newcomers = true;
  bool label_nonce = true;
};

// Ringpop's message pattern, as scripts/testpop sets it: its timeouts and repetitions, and no message besides
// probes, joins and full syncs. For the simulator and for tests that count messages.
inline void use_ringpop_messages(Settings& settings) {
  settings.ping_timeout_min = settings.ping_timeout;
  settings.heal.lonely_period = settings.heal.doubt = Millis(0);
  settings.catch_up = settings.verify_newcomers = false;
  settings.death_fanout = 0;
  settings.full_sync_pause = Millis(0);
  settings.retransmit_mult = 15;
}

}  // namespace ringside::swim

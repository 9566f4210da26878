// Gossip settings. Their defaults are defined only here, because both the daemon's configuration
// (config/config.hpp) and swim::Config use this struct. The settings that are exposed as `gossip.*` options
// are described in config/options.cpp. The rest are changed only by gossip.profile, tests and the simulator.
#pragma once

#include <cstdint>

#include "daemon/base/percent.hpp"
#include "daemon/base/time.hpp"

namespace ringside::swim {

enum class ChecksumDialect : std::uint8_t { go, node };

// Lifeguard, a set of SWIM extensions that keep a slow member from accusing healthy ones. Each can be
// switched off separately.
struct Lifeguard {
  int health_max = 3;      // highest local health score; period and ping_timeout are multiplied by 1 + score
  int confirmations = 2;   // this many confirmations shorten a suspicion to suspect_timeout
  int suspect_factor = 6;  // unconfirmed suspicions last this many suspect_timeouts; the paper's value
  bool buddy = true;       // a ping to a suspect always tells it about the suspicion
  bool oversleep = true;   // responses that were missed while this process was paused cause no suspicion
};
inline constexpr Lifeguard plain_swim{0, 0, 1, false, false};  // Lifeguard switched off entirely

struct Damping {  // keeps a member out of the ring for a while if it leaves and returns too often
  bool enabled = true;
  int suppress = 5000;        // score at which a member is damped; each return to the ring adds 500
  int reuse = 2500;           // score at which a damped member returns to the ring
  Millis half_life{300'000};  // time in which the score decays by half
  Percent max_share{10};      // largest share of the members that may be damped at the same time
};

struct Settings {
  Millis period{200};
  Millis ping_timeout{1500};
  Millis ping_timeout_min{300};  // lower limit of the adaptive timeout, which is ten round trips
  Millis ping_req_timeout{5000};
  int ping_req_size = 3;  // helpers per probe; at 1 % loss, 3 give one false suspicion in a million pings
  Millis suspect_timeout{5000};
  ChecksumDialect checksum = ChecksumDialect::go;
  struct {
    Millis faulty{3'600'000};
    Millis tombstone{300'000};
  } reap;
  struct {
    Millis period{30'000};
    Millis lonely_period{1000};  // initial heal period once most peers are faulty; 0: no faster checks
    Millis doubt{10'000};        // how long a member's death reports are distrusted after it has returned
  } heal;
  bool catch_up = true;        // after the join, fetch whole member lists until the checksums agree
  int death_fanout = 5;        // number of members that are told of a join, leave or death immediately
  int retransmit_mult = 10;    // a change is sent retransmit_mult * ceil(log10(members)) times
  Millis full_sync_pause{10};  // pause between sending two full lists, per row of the list
  Lifeguard lifeguard;
  // Declares a member dead at once if its host refuses connections from several members.
  bool proof_of_death = true;
  Damping damping;
  int newcomers = 60;            // most new members accepted per minute from one sender; 0: no limit
  bool verify_newcomers = true;  // a member learned by gossip gets keys after it has answered a ping
  bool label_nonce = true;       // adds a label that keeps the label checksum positive, for ringpop-node
};

// Makes gossip send the same messages as Ringpop: the same timeouts and retransmissions, and nothing but
// probes, joins and full syncs. Used by gossip.profile, the simulator, and tests that count messages.
inline void use_ringpop_messages(Settings& settings) {
  settings.ping_timeout_min = settings.ping_timeout;
  settings.heal.lonely_period = settings.heal.doubt = Millis(0);
  settings.catch_up = settings.verify_newcomers = false;
  settings.death_fanout = 0;
  settings.full_sync_pause = Millis(0);
  settings.retransmit_mult = 15;
}

}  // namespace ringside::swim

// A bank in virtual time, whose accounts are keys that send money to each other by messages. Each member has a real
// keys::Table, Ledger, SendWindow, Destinations and AlarmPolls. The store, the network, the apps, the stages of a
// request and worker::Scheduler are models. There are no stays, erasures or Idempotency-Keys.
//
// The seed determines the settings, the requests and the faults. In one run of eight only the apps fail.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace ringside::messages_world {

struct Played {
  std::string violation;                                 // the first one; empty: a good run
  std::vector<std::string> trace;                        // a line for each event, if it was asked for
  std::map<std::string_view, std::uint64_t> situations;  // how often each fault or rare path has occurred
};

[[nodiscard]] Played play(std::uint64_t seed, bool is_traced = false);

}  // namespace ringside::messages_world

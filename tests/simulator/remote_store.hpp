// The real SQLite engine, made to behave like a server on another host: a statement and its reply take time, either can
// be lost, and the clock is the server's. A statement itself is atomic, so a killed member leaves no lock behind.
#pragma once

#include "daemon/store/store.hpp"
#include "tests/simulator/kernel/scheduler.hpp"

namespace ringside::simulator {

// The way from one member to the store.
struct StoreLink {
  const Host& server;
  Duration latency;                          // one way
  int slow = 0, loses_replies = 0, cut = 0;  // how many faults of each kind are in effect
};

[[nodiscard]] store::Connector remote_store(const StoreLink&, const store::Options&);

}  // namespace ringside::simulator

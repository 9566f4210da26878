// The subscribers to membership checksum changes (spec B.4): a few sinks, each with an expiry. Pure. Control
// thread.
#pragma once

#include <vector>

#include "daemon/api/ringpop/ringpop_trace.hpp"

namespace ringside::control {

class TraceStore {
 public:
  // Returns false if the store is full. An existing sink is renewed.
  [[nodiscard]] bool add(WallTime now, const api::TraceOrder&);
  void remove(const api::TraceSink&);
  // Removes the expired orders and returns the others.
  [[nodiscard]] const std::vector<api::TraceOrder>& current(WallTime now);
  [[nodiscard]] bool empty() const { return orders_.empty(); }

 private:
  std::vector<api::TraceOrder> orders_;
};

}  // namespace ringside::control

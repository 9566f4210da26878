// Stories about the calls that ringside answers itself. They begin just before a fault, so that some are in flight.
#include "tests/simulator/clients.hpp"

namespace ringside::simulator {

void Clients::keep_calling(const std::string& key) {
  const Time end = now() + 2 * calls_lead();
  start([=, this] {
    while (now() < end) put_after_read("put-" + key);
  });
  start([=, this] {
    while (now() < end && !send(history_.add({Operation::Kind::message, "send-" + key})).has_failed()) {
    }
  });
  for (const auto& feature : cluster_.feature_work()) feature->keep_calling(key, end);
}

// A few calls take this time.
Duration Clients::calls_lead() const {
  return 8 * (plan_.store_latency + 2 * plan_.network.latency);
}

}  // namespace ringside::simulator

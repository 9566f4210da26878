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

  // The only writer of a stream knows each offset.
  HttpMessage append{"PUT", "/v1/stream/" + key, {{"content-type", "text/plain"}}, "x"};
  for (std::int64_t length = 1; now() < end; ++length, append.method = "POST") {
    const HttpMessage& response = call({key}, append).response;
    if (!response.is_success()) return;
    const std::string offset = response.field("stream-next-offset");
    const keys::StreamPtr stored = keys::find_stream(cluster_.stored_row(key).streams, "");
    if (!stored || stored->length != length)
      return report("wrong_stream", key, "a confirmed append is not stored exactly once");
    if (response.status != (length == 1 ? 201 : 204) ||
        std::stoll(offset.substr(offset.find('-') + 1), nullptr, 16) != length)
      return report("wrong_response", key, "an append has got " + response.outcome() + " with " + offset);
  }
}

// A few calls take this time.
Duration Clients::calls_lead() const {
  return 8 * (plan_.store_latency + 2 * plan_.network.latency);
}

}  // namespace ringside::simulator

// One subscriber's position in the event log. Produces the next output as server-sent events (WHATWG HTML
// 9.2). It has no clock or connection: the caller polls it whenever there is buffer space. It buffers
// nothing: a slow subscriber reads from the log, and receives the full state if its next event has been
// dropped.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/api/events.hpp"

namespace ringside::api {

class Subscription {
 public:
  // Resumes after the event `last_id`. Starts with the full state if the id is empty or unknown.
  Subscription(EventFilter, const View&, std::string_view last_id);
  // Starts at the oldest event in the log.
  [[nodiscard]] static Subscription from_the_oldest(EventFilter, const View&);

  struct Piece {
    std::string text;    // whole events; empty: there is no more
    bool reset = false;  // includes the full state, because events were missed
  };
  // Returns the next output. Stops after the event that reaches `room` bytes.
  [[nodiscard]] Piece next(const View&, WallTime now, std::size_t room);
  // The keepalive for an idle stream. It carries the id of the last event, even a filtered one, so that a
  // reconnecting subscriber is not treated as having missed it.
  [[nodiscard]] std::string comment(const View&) const;

 private:
  EventFilter filter_;
  std::optional<std::uint64_t> seen_;  // nullopt: the full state must be sent
  std::string_view reason_;            // why the full state is sent
};

}  // namespace ringside::api

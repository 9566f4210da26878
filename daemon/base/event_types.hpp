// The names of events, and filters for them. GET /v1/events, webhooks and the command line use the same
// syntax. api/events.hpp describes the events.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "daemon/base/result.hpp"

namespace ringside {

enum class EventType : std::uint8_t {
  member_join,     // a new or returned member is alive
  member_suspect,  // a member is not responding
  member_faulty,   // a member was declared faulty
  member_damped,   // a live member is out of the ring for a while because it left and returned too often
  member_leaving,  // a member has announced that it is leaving
  member_left,     // a member that left was removed
  member_update,   // a suspicion was refuted, or labels, name, app or incarnation have changed
  member_reaped,   // a faulty member was removed
  ring_changed,    // the ring changed, so keys may have new owners
  app_up,
  app_down,
  draining,            // this node has started to drain
  partition_detected,  // most other members, and at least two, are faulty in this node's view
  partition_healed,    // the condition of partition_detected no longer holds
};
inline constexpr std::size_t event_types = 14;
[[nodiscard]] std::string_view to_string(EventType) noexcept;  // returns a name such as "member-join"

// A set of event types, written as a comma-separated list of names and prefixes: "ring-*,app-up".
class EventFilter {
 public:
  EventFilter() = default;  // accepts all types
  // Parses a filter. The error is one sentence. A part that matches no type is an error.
  [[nodiscard]] static Result<EventFilter, std::string> parse(std::string_view text);
  // Whether events of this type pass the filter.
  [[nodiscard]] bool takes(EventType type) const noexcept {
    return ((types_ >> static_cast<unsigned>(type)) & 1U) != 0;
  }

 private:
  std::uint32_t types_ = (1U << event_types) - 1;
};

}  // namespace ringside

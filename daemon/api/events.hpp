// Events that report changes to the members, the ring and the app. They are computed by comparing two views
// (snapshots of the cluster's state), and kept in a log. Logs are immutable, and each view holds the log of
// the events that led up to it. A client can reconstruct the current state from the state at any event number
// plus all later events.
//
// Logs are created on the control thread; any thread may read them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/api/view.hpp"
#include "daemon/base/event_types.hpp"
#include "daemon/base/time.hpp"

namespace ringside::api {

// An event that has not been added to the log yet, and so has no sequence number.
struct PendingEvent {
  EventType type;
  std::string data;  // JSON, one line
};

// Returns the events that lead from `before` to `after`. Member events come first, sorted by address,
// followed by partition, app, ring and draining events.
[[nodiscard]] std::vector<PendingEvent> events_between(const View& before, const View& after, WallTime now);

// Whether the API would show the same ring, members, phase, warnings, app and drain for both views. Ignores
// View::measured.
[[nodiscard]] bool views_look_the_same(const View&, const View&);

struct Event {
  std::uint64_t number;  // sequence number; starts at 1 and has no gaps
  EventType type;
  std::string data;
};
using EventPtr = std::shared_ptr<const Event>;

class EventLog {
 public:
  // Returns a copy of the log with the events appended. The oldest events are dropped to keep the copy within
  // limits::events_kept and events_kept_bytes.
  [[nodiscard]] std::shared_ptr<const EventLog> with(std::vector<PendingEvent>) const;

  [[nodiscard]] std::uint64_t last() const noexcept { return last_; }              // newest number; 0: none
  [[nodiscard]] std::span<const EventPtr> kept() const noexcept { return kept_; }  // oldest first
  // Returns the events after `number`; nullopt if some were already dropped, or if `number` exceeds last().
  [[nodiscard]] std::optional<std::span<const EventPtr>> after(std::uint64_t number) const noexcept;

 private:
  std::vector<EventPtr> kept_;
  std::uint64_t last_ = 0;
  std::size_t bytes_ = 0;
};

// Returns the event id that clients see, "{boot id}-{number}". The boot id distinguishes this process's
// events from those of earlier processes.
[[nodiscard]] std::string event_id(const View&, std::uint64_t number);
// Returns the number in an event's id, or nullopt if this process did not issue the id.
[[nodiscard]] std::optional<std::uint64_t> event_number(const View&, std::string_view id);

// Returns the full state (members, ring, app) as JSON, for a client that lacks the earlier events. `reason`
// tells the client why the full state is sent.
[[nodiscard]] std::string state_json(const View&, std::string_view reason, WallTime now);

}  // namespace ringside::api

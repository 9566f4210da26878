// Events about the members, the ring and the app. They are computed from the difference of two views and kept
// in a log. A log is immutable, and each view holds the log of the events up to that view. The state at one
// event number, plus all later events, gives the current state.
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

struct News {
  EventType type;
  std::string data;  // JSON, one line
};

// The events between two views, in this order: members by address, partition, app, ring, draining.
[[nodiscard]] std::vector<News> what_happened(const View& before, const View& after, WallTime now);

// True if the API shows the same ring, members, phase, warnings, app and drain. Ignores View::measured.
[[nodiscard]] bool looks_the_same(const View&, const View&);

struct Event {
  std::uint64_t number;  // sequence number; starts at 1 and has no gaps
  EventType type;
  std::string data;
};
using EventPtr = std::shared_ptr<const Event>;

class EventLog {
 public:
  // Returns a copy with the events added. Old events are dropped at limits::events_kept or events_kept_bytes.
  [[nodiscard]] std::shared_ptr<const EventLog> with(std::vector<News>) const;

  [[nodiscard]] std::uint64_t last() const noexcept { return last_; }              // newest number; 0: none
  [[nodiscard]] std::span<const EventPtr> kept() const noexcept { return kept_; }  // oldest first
  // Returns the events after `number`; nullopt if some were already dropped, or if `number` exceeds last().
  [[nodiscard]] std::optional<std::span<const EventPtr>> after(std::uint64_t number) const noexcept;

 private:
  std::vector<EventPtr> kept_;
  std::uint64_t last_ = 0;
  std::size_t bytes_ = 0;
};

// An event's id for clients: "{boot id}-{number}". The boot id tells this process's ids from older ones.
[[nodiscard]] std::string event_id(const View&, std::uint64_t number);
// Returns the number in an event's id, or nullopt if this process did not issue the id.
[[nodiscard]] std::optional<std::uint64_t> event_number(const View&, std::string_view id);

// Returns the full state (members, ring, app) as JSON, for a client that lacks the earlier events. `reason`
// tells the client why the full state is sent.
[[nodiscard]] std::string state_json(const View&, std::string_view reason, WallTime now);

}  // namespace ringside::api

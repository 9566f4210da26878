// Readers of the event log, which records changes to the members, the ring and the app: subscribers of GET
// /v1/events, and webhooks.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/api/events.hpp"

namespace ringside::api {

// One subscriber's position in the event log. Produces the subscriber's output as server-sent events (WHATWG
// HTML 9.2). The class has no clock or connection, so the caller polls it whenever there is room to write.
// Nothing is buffered: a slow subscriber reads from the shared log, and is sent the full state if the next
// event it needs has been dropped.
class Subscription {
 public:
  // Resumes after the event `last_id`. Starts with the full state if the id is empty or unknown.
  Subscription(EventFilter, const View&, std::string_view last_id);
  // Starts at the oldest event in the log.
  [[nodiscard]] static Subscription from_the_oldest(EventFilter, const View&);

  struct Piece {
    std::string text;    // complete events; empty: nothing to send now
    bool reset = false;  // `text` begins with the full state, because the subscriber missed events
  };
  // Returns the text to send to the subscriber next. Stops adding events once the text has `room` bytes.
  [[nodiscard]] Piece next(const View&, WallTime now, std::size_t room);
  // The keepalive for an idle stream. It carries the id of the last event handled, even if the filter hid
  // that event, so that a subscriber that reconnects is not treated as having missed events.
  [[nodiscard]] std::string comment(const View&) const;

 private:
  EventFilter filter_;
  std::optional<std::uint64_t>
      last_handled_;               // number of the last event handled; nullopt: send the full state
  std::string_view reset_reason_;  // the "reason" field of the next full state ("reset" event)
};

// Selects what to POST next to one webhook (events.webhooks): first the full state, then each matching event
// in order. Each POST is retried until it is accepted. The event log serves as the queue, so the webhook gets
// the full state again if its next event has been dropped from the log. The class has no clock or connection.
class WebhookQueue {
 public:
  explicit WebhookQueue(EventFilter filter) : filter_(filter) {}

  struct Post {
    std::string id;         // the event's id: "{boot id}-{number}"
    std::string_view type;  // the event's type, such as "ring-changed"; "reset" for the full state
    std::string body;       // the JSON to post: {"id","type","node","data"}
    bool missed = false;    // this is a "reset" post, because unsent events were dropped from the log
  };
  // Returns the post to send, or nullopt if there is none. Keeps returning the same event until done() is
  // called.
  [[nodiscard]] std::optional<Post> next(const View&, WallTime now);
  // Marks the post from next() as delivered or abandoned.
  void done() { last_handled_ = in_flight_; }

 private:
  EventFilter filter_;
  std::optional<std::uint64_t>
      last_handled_;                        // number of the last event handled; nullopt: send the full state
  std::optional<std::uint64_t> in_flight_;  // event number of the post that next() returned last
};

// Webhook signatures. The header's value is "t=1700000000,v1=..."; the signed text is "{seconds}.{body}".
[[nodiscard]] std::string signed_text(WallTime now, std::string_view body);
[[nodiscard]] std::string signature_field(WallTime now, std::string_view hex_digest);

}  // namespace ringside::api

// Selects the next post for one webhook (events.webhooks): first the full state, then each matching event in
// order, repeated until it is accepted. The queue is the event log itself and has its capacity. A webhook
// that falls further behind receives the full state again. Has no clock or connection.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/api/events.hpp"

namespace ringside::api {

class WebhookQueue {
 public:
  explicit WebhookQueue(EventFilter filter) : filter_(filter) {}

  struct Post {
    std::string id;         // "{boot id}-{number}"
    std::string_view type;  // "ring-changed", or "reset"
    std::string body;       // {"id","type","node","data"}
    bool missed = false;    // a reset, because events were dropped from the log
  };
  // Returns nullopt if the webhook is up to date. Returns the same event until done() is called.
  [[nodiscard]] std::optional<Post> next(const View&, WallTime now);
  // Marks the post from next() as delivered or abandoned.
  void done() { seen_ = under_way_; }

 private:
  EventFilter filter_;
  std::optional<std::uint64_t> seen_;       // nullopt: the full state must be sent
  std::optional<std::uint64_t> under_way_;  // the event number of the post in flight
};

// The signature field is "t=1700000000,v1=...". The signed text is the seconds, a dot and the body.
[[nodiscard]] std::string signed_text(WallTime now, std::string_view body);
[[nodiscard]] std::string signature_field(WallTime now, std::string_view hex_digest);

}  // namespace ringside::api

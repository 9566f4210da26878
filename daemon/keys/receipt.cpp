// Builds and decodes the ids of deliveries. A *delivery* is a stored request that ringside retries until it
// succeeds, and its *receipt* is the record that stops it from running twice.
#include "daemon/keys/receipt.hpp"

#include <algorithm>

#include "daemon/base/limits.hpp"

namespace ringside::keys {

namespace {

constexpr int time_shift = 16;

}  // namespace

RepeatId delivery_id(WallTime time, std::string_view sender, Rng& rng) {
  return with_time({static_cast<std::uint64_t>(ring::slice_of(sender)), rng.next() | 1}, time);
}

RepeatId with_time(RepeatId delivery, WallTime time) {
  const auto millis = static_cast<std::uint64_t>(time.time_since_epoch().count());
  return {millis << time_shift | (delivery.high & 0xffff), delivery.low};
}

WallTime time_of(RepeatId delivery) {
  return WallTime(Millis(delivery.high >> time_shift));
}

ring::Slice sender_slice(RepeatId delivery) {
  return static_cast<ring::Slice>(delivery.high % ring::slice_count);
}

// Uses only half of the receipt's lifetime, which leaves the other half for clock skew.
bool is_late(RepeatId delivery, WallTime now) {
  return now >= time_of(delivery) + limits::receipt_time / 2;
}

StoredResponsePtr receipt_of(RepeatId delivery, WallTime now) {
  return erased({.id = delivery, .expires = std::max(now, time_of(delivery)) + limits::receipt_time});
}

}  // namespace ringside::keys

// Makes a request take effect only once, although another key may deliver it many times (decisions/0093). Pure.
//
// The sender stores the request under a *delivery id*, and delivers it until it succeeds. The receiver stores
// a *receipt* together with its change, which is an empty StoredResponse with that id. A delivery that finds
// its receipt doesn't run again.
#pragma once

#include <string_view>

#include "daemon/keys/row.hpp"

namespace ringside::keys {

// A delivery id consists of the time for which the delivery was scheduled (48 bits), the slice (fixed group
// of keys, by hash) of the key that stores it (16 bits) and 64 random bits. This keeps ids close together in
// an index, and means that the id alone is enough to find the stored request in any store.
[[nodiscard]] RepeatId delivery_id(WallTime, std::string_view sender, Rng&);
[[nodiscard]] RepeatId with_time(RepeatId delivery, WallTime);  // the same id, scheduled for another time
[[nodiscard]] WallTime time_of(RepeatId delivery);
[[nodiscard]] ring::Slice sender_slice(RepeatId delivery);

// Whether the delivery is so old that its receipt may have expired, or may have been deleted once the sender
// had dropped the request.
[[nodiscard]] bool is_late(RepeatId delivery, WallTime now);
[[nodiscard]] StoredResponsePtr receipt_of(RepeatId delivery, WallTime now);

}  // namespace ringside::keys

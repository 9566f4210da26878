// The one kind of call with which members enforce the limits of queues (proto/spec/queue-permits.md). Pure.
//
// A delivery in a limited queue needs a permit from the queue's owner, which is the member that the ring assigns the
// queue's name to. Members tell the owner what they hold and want in *claims*, and the owner answers with *grants*. A
// *report* is a run of batches that includes all of the sender's claims on the receiver's queues.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/time.hpp"

namespace ringside::messages {

// `held` and `wanted` are totals rather than changes, so a later claim makes up for a lost one.
struct PermitClaim {
  std::string queue;
  std::int64_t held = 0;    // permits that the sender has received and not released
  std::int64_t wanted = 0;  // further permits that it would take
  std::int64_t unused = 0;  // permits released since the last claim without starting a delivery
  Millis pause{};           // what remains of a Retry-After
  friend bool operator==(const PermitClaim&, const PermitClaim&) = default;
};

struct PermitGrant {
  std::string queue;
  std::int64_t count = 0;
  friend bool operator==(const PermitGrant&, const PermitGrant&) = default;
};

struct PermitBatch {
  std::string from;               // the sender's address
  std::uint32_t ring = 0;         // the digest of the sender's ring
  std::int64_t number = 0;        // increases with each batch of the sender, even across restarts
  std::int64_t acknowledged = 0;  // the last batch that the sender has seen from the receiver; 0: none
  std::int64_t report = 0;        // the batch with which the sender's latest report began
  bool is_report_complete = false, asks_for_report = false;
  std::vector<PermitClaim> claims{};
  std::vector<PermitGrant> grants{};
  friend bool operator==(const PermitBatch&, const PermitBatch&) = default;
};

[[nodiscard]] std::string to_string(const PermitBatch&);
[[nodiscard]] std::optional<PermitBatch> parse_permit_batch(std::string_view);

}  // namespace ringside::messages

#include "daemon/keys/response_ids.hpp"

#include <algorithm>
#include <utility>

#include "daemon/base/limits.hpp"

namespace ringside::keys {
namespace {

std::uint32_t short_id(RepeatId id) {
  return static_cast<std::uint32_t>(id.high ^ id.low);
}

}  // namespace

void ResponseSizes::add(const ResponseId& response, WallTime now) {
  if (response.bytes <= erased_response.size() || response.expires <= now) return;
  groups_.erase(groups_.begin(), std::ranges::upper_bound(groups_, now, {}, &Group::ends));
  if (groups_.empty()) group_width_ = ResponseSizes().group_width_;
  insert({response.expires, 1, response.bytes});
}

void ResponseSizes::insert(Group group) {
  group.ends += (group_width_ - group.ends.time_since_epoch() % group_width_) % group_width_;
  auto at = std::ranges::lower_bound(groups_, group.ends, {}, &Group::ends);
  if (at == groups_.end() || at->ends != group.ends) at = groups_.insert(at, {group.ends, 0, 0});
  at->count += group.count;
  at->bytes += group.bytes;
  if (groups_.size() < limits::response_groups) return;
  group_width_ *= 2;
  for (const Group& each : std::exchange(groups_, {})) insert(each);
}

ResponseUse ResponseSizes::use(std::size_t key_bytes, WallTime now) const {
  ResponseUse use;
  for (auto group = groups_.rbegin(); group != groups_.rend() && group->ends > now; ++group) {
    use.bytes += static_cast<std::int64_t>(group->bytes +
                                           group->count * (key_bytes + limits::response_overhead_bytes));
    use.shrinks = group->ends;
  }
  return use;
}

ResponseIds::Stored::Stored(std::span<const ResponseId> responses, WallTime now) : Generation(responses) {
  for (const ResponseId& each : responses) sizes.add(each, now);
}

ResponseIds::Generation::Generation(std::span<const ResponseId> responses) {
  ids.reserve(responses.size());
  for (const ResponseId& each : responses) {
    ids.push_back(short_id(each.id));
    expires = std::max(expires, each.expires);
  }
  std::ranges::sort(ids);
}

bool ResponseIds::may_have(RepeatId id, WallTime now) const {
  return listing_state_ != ListingState::known || now < incomplete_until_ ||
         std::ranges::binary_search(newer_.ids, short_id(id)) ||
         std::ranges::binary_search(older_.ids, short_id(id));
}

void ResponseIds::add(const ResponseId& response, WallTime now) {
  if (older_.expires <= now) older_ = std::exchange(newer_, {});
  if (older_.ids.size() + newer_.ids.size() >= limits::response_ids) {
    incomplete_until_ = std::max({incomplete_until_, older_.expires, newer_.expires});
    older_ = {};
    newer_ = {};
  }
  newer_.ids.insert(std::ranges::upper_bound(newer_.ids, short_id(response.id)), short_id(response.id));
  newer_.expires = std::max(newer_.expires, response.expires);
  sizes_.add(response, now);
}

bool ResponseIds::has_recent_receipt(RepeatId id) const {
  return std::ranges::find(recent_receipts_, id) != recent_receipts_.end();
}

void ResponseIds::add_receipt(RepeatId id) {
  constexpr std::size_t most = 64;
  if (recent_receipts_.size() == most) recent_receipts_.erase(recent_receipts_.begin());
  recent_receipts_.push_back(id);
}

void ResponseIds::add_stored(Version since, const Stored& stored) {
  if (since != since_ || std::exchange(listing_state_, ListingState::known) == ListingState::known) return;
  std::vector<std::uint32_t> ids(older_.ids.size() + stored.ids.size());
  std::ranges::merge(older_.ids, stored.ids, ids.begin());
  older_.ids = std::move(ids);
  older_.expires = std::max(older_.expires, stored.expires);
  sizes_ = stored.sizes;  // the list includes what add() was given before it was read
}

void ResponseIds::listing_failed(Version since) {
  if (since == since_ && is_listing()) listing_state_ = ListingState::failed;
}

std::optional<Version> ResponseIds::start_listing() {
  if (listing_state_ != ListingState::unknown) return std::nullopt;
  listing_state_ = ListingState::requested;
  return since_;
}

}  // namespace ringside::keys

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

ResponseIds::Generation::Generation(std::span<const ResponseId> responses) {
  ids.reserve(responses.size());
  for (const ResponseId& each : responses) {
    ids.push_back(short_id(each.id));
    expires = std::max(expires, each.expires);
  }
  std::ranges::sort(ids);
}

bool ResponseIds::may_have(RepeatId id, WallTime now) const {
  return stored_ != Stored::known || now < incomplete_until_ ||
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
}

void ResponseIds::add_stored(Version since, const Generation& stored) {
  if (since != since_ || std::exchange(stored_, Stored::known) == Stored::known) return;
  std::vector<std::uint32_t> ids(older_.ids.size() + stored.ids.size());
  std::ranges::merge(older_.ids, stored.ids, ids.begin());
  older_.ids = std::move(ids);
  older_.expires = std::max(older_.expires, stored.expires);
}

std::optional<Version> ResponseIds::start_listing() {
  if (stored_ != Stored::unknown) return std::nullopt;
  stored_ = Stored::requested;
  return since_;
}

}  // namespace ringside::keys

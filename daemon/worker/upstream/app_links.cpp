#include "daemon/worker/upstream/app_links.hpp"

#include <algorithm>
#include <utility>

#include "daemon/base/limits.hpp"

namespace ringside::worker {

bool AppLinks::start(HttpExchange& exchange, bool end) {
  for (const auto& link : links_)
    if (link->takes_streams() && link->start(exchange, end)) return true;
  if (links_.size() >= limits::app_links) return false;
  links_.push_back(std::make_unique<Http2Link>(context_, Http2Link::To::app, std::string(),
                                               context_.view->app_at,
                                               [this](Http2Link& closed) { discard(closed); }));
  context_.metrics.app_connections.set(static_cast<std::int64_t>(links_.size()));
  return links_.back()->start(exchange, end);
}

void AppLinks::leave() {
  for (const auto& link : links_) link->retire();
}

void AppLinks::discard(Http2Link& link) {
  const auto found = std::ranges::find(links_, &link, &std::unique_ptr<Http2Link>::get);
  if (found == links_.end()) return;
  context_.batch.delete_later(std::move(*found), &link);
  links_.erase(found);
  context_.metrics.app_connections.set(static_cast<std::int64_t>(links_.size()));
}

}  // namespace ringside::worker

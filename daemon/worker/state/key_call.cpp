#include "daemon/worker/state/key_call.hpp"

#include <algorithm>
#include <utility>

namespace ringside::worker {

void KeyCall::reply(http::ResponseHead head, std::string body) {
  replying_ = true;
  reply_ = std::move(body);
  sent_ = 0;
  const bool may_have_body = !http::has_no_body(head.status);
  if (may_have_body) head.framing = {http::BodyKind::length, reply_.size()};
  const bool whole = !may_have_body || reply_.empty() || exchange_.to_head();
  if (whole) {
    if (exchange_.to_head()) head.framing.kind = http::BodyKind::none;
    active_ = false;
    return exchange_.reply(head, true);
  }
  exchange_.reply(head, false);
  more_reply();
}

void KeyCall::more_reply() {
  while (active_ && replying_ && sent_ < reply_.size()) {
    const std::size_t count = std::min(exchange_.reply_room(), reply_.size() - sent_);
    if (count == 0) return;
    const auto piece = std::string_view(reply_).substr(sent_, count);
    sent_ += count;
    exchange_.reply_body(piece);
  }
  if (!active_ || !replying_) return;
  active_ = false;
  exchange_.reply_end({});
}

void KeyCall::refuse(api::Problem problem) {
  active_ = false;
  exchange_.refuse_call(std::move(problem));
}

}  // namespace ringside::worker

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
  const bool whole = !may_have_body || reply_.empty() || exchange()->to_head();
  if (whole) {
    if (exchange()->to_head()) head.framing.kind = http::BodyKind::none;
    return detach().reply(head, true);
  }
  exchange()->reply(head, false);
  more_reply();
}

void KeyCall::more_reply() {
  while (is_active() && replying_ && sent_ < reply_.size()) {
    const std::size_t count = std::min(exchange()->reply_room(), reply_.size() - sent_);
    if (count == 0) return;
    const auto piece = std::string_view(reply_).substr(sent_, count);
    sent_ += count;
    exchange()->reply_body(piece);
  }
  if (!is_active() || !replying_) return;
  detach().reply_end({});
}

void KeyCall::refuse(api::Problem problem) {
  detach().refuse_call(std::move(problem));
}

}  // namespace ringside::worker

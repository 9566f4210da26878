// Calls on a link that are for this node's app. A Ringpop peer that considers this node the owner sends them
// over its gossip connection. Their frames are passed to a worker unchanged, and the response frames return
// the same way. Gossip must not wait for them, so a peer that sends too fast is refused; its frames are never
// left unread.
#include <algorithm>

#include "daemon/net/tchannel_link.hpp"
#include "proto/ringpop/codec.hpp"
#include "proto/tchannel/call_frames.hpp"

namespace ringside::net {

using tchannel::ErrorCode;
using tchannel::FrameType;
using tchannel::FrameView;

bool TchannelLink::is_foreign(const FrameView& frame) const {
  if (frame.type != FrameType::call_req) return foreign_.contains(frame.id);
  if (!events_.takes_foreign()) return false;
  const auto head = tchannel::parse_request_head(frame.payload);
  return head && head->service != ringpop::service &&
         head->service != ringside_service;  // the assembler reports a malformed head
}

void TchannelLink::on_foreign(const FrameView& frame) {
  if (frame.type == FrameType::cancel) {
    if (!foreign_.at(frame.id).answered) hand_on(frame);
    foreign_.erase(frame.id);
    return flush_if_ending();
  }
  const auto more = tchannel::parse_more(frame.payload);
  if (!more) return break_off(frame.id, "malformed call: " + text_of(more.error()));
  auto& call = foreign_[frame.id];
  call.asked = !*more;
  if (call.answered) {
    if (call.asked) foreign_.erase(frame.id);
    return flush_if_ending();
  }
  if (frame.type == FrameType::call_req && connection_.ending())
    return refuse_foreign(frame.id, ErrorCode::declined, "the connection is draining");
  if (foreign_.size() > 2 * options_->in_flight)  // the peer keeps starting calls despite refusals
    return break_off(frame.id, "too many half-sent calls");
  if (foreign_.size() > options_->in_flight)
    return refuse_foreign(frame.id, ErrorCode::busy, "too many open calls");
  if (foreign_held_ + frame.size > limits::tchannel_foreign_bytes)
    return refuse_foreign(frame.id, ErrorCode::busy, "too much of the calls on this connection is under way");
  hand_on(frame);
}

void TchannelLink::hand_on(const FrameView& frame) {
  foreign_held_ += frame.size;
  events_.on_foreign_frame(*this, tchannel::bytes_of(frame));
}

// The worker may already have frames of the call, so it gets a cancel, as if the caller had given up.
void TchannelLink::refuse_foreign(std::uint32_t id, ErrorCode code, const std::string& message) {
  tchannel::write(connection_.out(), id, tchannel::Error{code, {}, message});
  wants_flush();
  std::string cancel;
  tchannel::write(cancel, id, tchannel::Cancel{0, {}, message});
  foreign_held_ += cancel.size();
  events_.on_foreign_frame(*this, cancel);
  auto& call = foreign_.at(id);
  call.answered = true;
  if (call.asked) foreign_.erase(id);
}

void TchannelLink::answer_foreign(std::string_view frames, std::size_t taken) {
  if (!is_open()) return;
  foreign_held_ -= std::min(foreign_held_, taken);
  while (!frames.empty()) {
    const auto step =
        tchannel::next_frame({reinterpret_cast<const std::uint8_t*>(frames.data()), frames.size()});
    const auto& frame = std::get<FrameView>(step);  // a worker of this process wrote it
    const auto found = foreign_.find(frame.id);
    if (found != foreign_.end() && !found->second.answered) {
      app_out_.append(frames.substr(0, frame.size));
      foreign_unwritten_ += frame.size;
      found->second.answered = frame.type == FrameType::error || !*tchannel::parse_more(frame.payload);
      if (found->second.answered && found->second.asked) foreign_.erase(found);
    } else {
      events_.on_foreign_written(*this, frame.size);  // the call has already ended
    }
    frames.remove_prefix(frame.size);
  }
  wants_flush();
}

}  // namespace ringside::net

#include "proto/websocket/frames.hpp"

#include <algorithm>

namespace ringside::websocket {

std::size_t FrameTracker::next(std::string_view bytes) noexcept {
  std::size_t at = 0;
  while (at < bytes.size()) {
    if (lost_) return bytes.size();
    if (have_ < need_) {
      head_[have_++] = static_cast<unsigned char>(bytes[at++]);
      if (have_ == need_) head_read();
    } else {
      const auto count = static_cast<std::size_t>(std::min<std::uint64_t>(left_, bytes.size() - at));
      at += count;
      left_ -= count;
    }
    if (have_ < need_ || left_ > 0) continue;
    closed_ |= static_cast<Opcode>(head_[0] & opcode_bits) == Opcode::close;
    have_ = 0;
    need_ = 2;
    return at;
  }
  return at;
}

void FrameTracker::head_read() noexcept {
  const unsigned length = head_[1] & length_bits;
  const std::uint8_t extended = length < 126 ? 0 : length == 126 ? 2 : 8;
  if (need_ != 2 + extended) {  // only two bytes so far; an extended length follows
    need_ = static_cast<std::uint8_t>(2 + extended);
    return;
  }
  left_ = extended == 0 ? length : 0;
  for (std::size_t i = 2; i < need_; ++i) left_ = left_ << 8 | head_[i];
  if (left_ >> 63 != 0) {  // RFC 6455 5.2: the highest bit must be 0
    lost_ = true;
    return;
  }
  if ((head_[1] & mask_bit) != 0) left_ += mask_bytes;
}

std::string frame(Opcode opcode, std::string_view payload) {
  const std::size_t size = payload.size(), extended = size < 126 ? 0 : size <= UINT16_MAX ? 2 : 8;
  std::string bytes;
  bytes.reserve(2 + extended + size);
  bytes += static_cast<char>(final_bit | static_cast<unsigned>(opcode));
  bytes += static_cast<char>(extended == 0 ? size : extended == 2 ? 126 : 127);
  for (std::size_t i = extended; i-- > 0;) bytes += static_cast<char>(size >> 8 * i);
  bytes += payload;
  return bytes;
}

std::string close_frame(std::uint16_t code, std::string_view reason, bool from_client) {
  std::string payload{static_cast<char>(code >> 8), static_cast<char>(code & 0xff)};
  std::string bytes = frame(Opcode::close, payload.append(reason.substr(0, reason_bytes)));
  if (!from_client) return bytes;
  bytes[1] = static_cast<char>(mask_bit | payload.size());
  return bytes.insert(2, mask_bytes, '\0');
}

}  // namespace ringside::websocket

// Reads and changes call frames in place, so that a call can be relayed without assembling it: the head of
// the first frame, whether more frames follow, and a new id or ttl. The checksum covers only the arguments
// and stays valid. Views point into the frame.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "proto/tchannel/message.hpp"

namespace ringside::tchannel {

struct RequestHead {
  bool more = false;  // continuations follow
  std::uint32_t ttl_ms = 0;
  Tracing tracing;
  std::string_view service;
  std::optional<std::string_view> shard_key;  // transport header `sk`; the key's owner gets the call
};
struct ResponseHead {
  bool more = false;
  std::uint8_t code = 0;  // 0 ok, else application error
};

// Parse the head of a call req or call res frame. The arguments are not read.
Parsed<RequestHead> parse_request_head(std::span<const std::uint8_t> payload);
Parsed<ResponseHead> parse_response_head(std::span<const std::uint8_t> payload);
// Returns whether more frames follow this continuation frame.
Parsed<bool> parse_more(std::span<const std::uint8_t> payload);

// The size of the whole frame that starts here.
std::size_t frame_size(std::string_view bytes) noexcept;
// The bytes of a frame, including its header.
inline std::string_view bytes_of(const FrameView& frame) noexcept {
  return {reinterpret_cast<const char*>(frame.payload.data()) - header_bytes, frame.size};
}
// Appends a whole frame with another id.
void write_with_id(std::string& out, std::string_view frame, std::uint32_t id);
// Overwrites the ttl of the call req at offset `at`.
void patch_ttl(std::string& out, std::size_t at, std::uint32_t ttl_ms);

}  // namespace ringside::tchannel

// Buffers the part of a request body that has arrived, so that a retry can resend it. The body may grow
// beyond forward.retry.buffer only after an attempt has been accepted, and the buffer is then dropped.
#pragma once

#include <algorithm>
#include <cassert>
#include <cstdint>
#include <string>
#include <string_view>

#include "daemon/base/limits.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

class RequestBody {
 public:
  // `ended` means that the request has no body. `limit` is the buffer limit in bytes.
  void begin(bool ended, std::size_t limit) {
    buffer_.clear();
    trailers_.clear();
    limit_ = limit;
    received_ = 0;
    ended_ = ended;
    replayable_ = true;
  }
  // Preallocates the buffer to avoid reallocations. Use this for a body that will be buffered completely.
  void reserve(const http::Framing& framing) {
    if (framing.kind == http::BodyKind::length) buffer_.reserve(bytes(framing));
  }
  void raise_limit(std::size_t limit) { limit_ = std::max(limit_, limit); }
  void add(std::string_view data) {
    received_ += data.size();
    if (!replayable_) return;
    if (buffer_.size() + data.size() <= limit_) {
      buffer_.append(data);
    } else {
      drop();
    }
  }
  void end(const http::Trailers& trailers) {
    assert(!ended_);
    ended_ = true;
    if (!trailers.empty()) trailers_.assign(trailers);
  }
  // Call after an upgrade. The tunnel's bytes then count as more of the body, but are not buffered.
  void become_tunnel() {
    ended_ = false;
    drop();
  }
  // Frees the buffer. The request cannot be resent afterwards.
  void drop() {
    replayable_ = false;
    std::string().swap(buffer_);  // an assignment would keep the memory
  }
  // Frees a large buffer, because the next request may be small.
  void free_memory() {
    if (buffer_.capacity() > limits::replay_bytes / 4) std::string().swap(buffer_);
  }

  [[nodiscard]] bool ended() const { return ended_; }
  [[nodiscard]] std::uint64_t received() const { return received_; }  // total body bytes so far
  [[nodiscard]] bool replayable() const { return replayable_; }       // all received bytes are buffered
  // The request has ended, and neither body bytes nor trailers are buffered.
  [[nodiscard]] bool empty() const { return ended_ && buffer_.empty() && trailers_.get().empty(); }
  // The number of bytes that can still be buffered.
  [[nodiscard]] std::size_t room() const { return limit_ - std::min(limit_, buffer_.size()); }
  // Returns an upper bound on the buffer's size while the request waits. `framing` is the body framing that
  // the request's headers announced.
  [[nodiscard]] std::size_t bytes(const http::Framing& framing) const {
    if (ended_) return buffer_.size();
    return framing.kind == http::BodyKind::length ? std::min<std::uint64_t>(limit_, framing.length) : limit_;
  }
  [[nodiscard]] const std::string& kept() const { return buffer_; }  // the buffered bytes
  [[nodiscard]] const http::Trailers& trailers() const { return trailers_.get(); }

 private:
  std::string buffer_;
  http::OwnedTrailers trailers_;
  std::size_t limit_ = 0;
  std::uint64_t received_ = 0;
  bool ended_ = false, replayable_ = true;
};

}  // namespace ringside::worker

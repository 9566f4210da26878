// A request that this node itself sends to its app for a key: an alarm, or a call of a Dapr actor.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/base/time.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

struct OwnRequest {
  std::string_view key, method, target;
  std::optional<WallTime> alarm{};  // if the request is an alarm: its due time
  bool pinned = false;              // served on this node, regardless of the key's owner
  std::uint64_t due = 0;            // dapr::Actors::Due that it carries out; 0: none
  std::optional<Millis> timeout{};  // none: forward.timeout
  std::string_view chain{};         // Dapr-Reentrancy-Id; empty: none
  std::size_t body = 0;             // body size in bytes; JSON or a gRPC message
  bool is_grpc = false;
  bool of_state = false;  // a read of /v1/state, at whichever member serves the key
};

struct OwnResult {
  enum class End : unsigned char {
    done,     // the app responded with a success status
    failed,   // any other outcome; `cause` says why
    is_void,  // stale: it was cancelled, or the key has another owner
  };
  End end = End::failed;
  std::string cause = "the response broke off";
  std::string_view remedy{};  // empty: none is known
};

// Derives the result from the response head.
[[nodiscard]] OwnResult result_of(const http::ResponseHead&);
[[nodiscard]] OwnResult result_of_grpc(
    std::string_view status);  // of a complete response; empty: it has none

}  // namespace ringside::worker

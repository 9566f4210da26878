// Which of two changes about a member wins, as one pure function (SWIM section 4.2, spec C.2). Whatever the
// order in which changes arrive, all members end with the same one. Control thread only.
#pragma once

#include <cstdint>

#include "proto/ringpop/messages.hpp"

namespace ringside::swim {

// The fields that determine precedence.
struct Standing {
  ringpop::Status status = ringpop::Status::alive;
  std::int64_t incarnation = 0;
  std::int32_t label_checksum = 0;
};

enum class Verdict : std::uint8_t {
  ignore,  // the known state is the same or newer
  apply,
  refute,  // it would win, but is about this node: answer with a higher incarnation
};

// `known` is null for a member never seen.
[[nodiscard]] Verdict judge(const Standing* known, const Standing& incoming, bool about_self);

// Spec F.2: a signed number; 0 for no labels.
[[nodiscard]] std::int32_t label_checksum(const ringpop::Labels& labels);

}  // namespace ringside::swim

// Decides which of two changes about a member wins (SWIM section 4.2, proto/spec/ringpop.md, C.2). The rule
// is a pure function, so all members end up with the same state regardless of the order in which changes
// arrive. Control thread only.
//
// An incarnation is the version number of a member's row, which the member raises to refute gossip about it.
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
  refute,  // the change would win, but is about this node: answer with a higher incarnation
};

[[nodiscard]] inline bool overrides(const Standing& incoming, const Standing& known) {
  if (incoming.incarnation != known.incarnation) return incoming.incarnation > known.incarnation;
  if (incoming.status != known.status)
    return incoming.status > known.status;  // the enum is in order of precedence
  // The checksums are compared as signed, as in ringpop-go: "no labels" is 0 and beats a negative checksum.
  return incoming.label_checksum > known.label_checksum;
}

// Decides what to do with an incoming change. `known` is null for a member that is not in the list.
[[nodiscard]] inline Verdict judge(const Standing* known, const Standing& incoming, bool about_self) {
  if (known == nullptr) {
    // A tombstone for an unknown member is ignored, or full syncs would bring removed rows back (spec C.5).
    return incoming.status == ringpop::Status::tombstone ? Verdict::ignore : Verdict::apply;
  }
  if (!overrides(incoming, *known)) return Verdict::ignore;
  return about_self ? Verdict::refute : Verdict::apply;
}

}  // namespace ringside::swim

// Gives a call of ringside's own API one effect, however often its entry sends it (decisions/0107). Pure.
//
// The entry gives the call a slot, which has one call at a time, as in the sessions of NFS (RFC 8881 2.10.6). The key's
// row has a record of the last call of each slot (Row::calls). So the list grows with the number of concurrent callers,
// and not with the rate of their calls.
#pragma once

#include <boost/unordered/unordered_flat_set.hpp>

#include "daemon/keys/row.hpp"

namespace ringside::keys {

struct OwnCallId {
  std::uint64_t slot = 0;
  // When the call began, in microseconds since 1970. It grows with each call of the slot. 0: the call has no id.
  std::int64_t stamp = 0;
  bool is_repeat =
      false;  // another attempt may have had an effect. Only one attempt that runs lacks this mark

  explicit operator bool() const { return stamp != 0; }
  friend bool operator==(const OwnCallId&, const OwnCallId&) = default;
};
[[nodiscard]] std::string to_string(OwnCallId);           // the value of Ringside-Call-Id
[[nodiscard]] OwnCallId parse_call_id(std::string_view);  // returns no id for a malformed text

// The slots that the calls of one worker use. Each key has its own, so that its row meets few different ones.
class CallSlots {
 public:
  [[nodiscard]] OwnCallId take(std::uint32_t key_hash, WallTime now, Rng&);
  void release(OwnCallId id) { taken_.erase(id.slot); }

 private:
  std::uint64_t first_ = 0;  // random; drawn for the first call
  std::int64_t last_stamp_ = 0;
  boost::unordered_flat_set<std::uint64_t> taken_;
};

// What the response to a call needs to know of its change.
//
//   the change          first                 second
//   sets the value      Row::value_version    the number of messages that the key had
//   adds a message      RepeatId::high        RepeatId::low
//   changes a stream    Stream::offset_id()   Stream::length
struct CallResult {
  std::int64_t first = 0, second = 0;
  friend bool operator==(const CallResult&, const CallResult&) = default;
};

struct FoundCall {
  enum class Is : std::uint8_t {
    fresh,    // no attempt has had an effect
    done,     // an attempt has made its change
    voided,   // an attempt has been answered without a change, so no other one may make any
    unknown,  // the call's record may have been replaced or dropped
  };
  Is is = Is::fresh;
  CallResult result{};  // with `done`
};

// `calls` is Row::calls in these three functions.
[[nodiscard]] FoundCall find_call(const ValuePtr& calls, OwnCallId);
// Records a call that is fresh. Without a result it is voided.
[[nodiscard]] ValuePtr with_call(const ValuePtr& calls, OwnCallId, std::optional<CallResult>);
// Drops the records beyond limits::recent_calls and limits::recent_call_time.
[[nodiscard]] ValuePtr without_old_calls(const ValuePtr& calls, WallTime now);

}  // namespace ringside::keys

// Deduplicates calls to ringside's own API, so that a call takes effect only once even if its entry member
// (the member that received it from the client) retries it (decisions/0107). Pure.
//
// The entry member assigns each call to a slot, and a slot carries one call at a time, as in NFS sessions
// (RFC 8881 2.10.6). The key's row records the last call of each slot (Row::calls). The list therefore grows
// with the number of concurrent callers rather than with the rate of calls.
#pragma once

#include <boost/unordered/unordered_flat_set.hpp>

#include "daemon/keys/row.hpp"

namespace ringside::keys {

// Identifies one call to ringside's own API across its retries.
struct OwnCallId {
  std::uint64_t slot = 0;
  // When the call began, in microseconds since 1970. Increases with each call in the slot. 0: the call has no
  // id.
  std::int64_t stamp = 0;
  // Set on a retry, when an earlier attempt may have taken effect. Of all the attempts that run, only one has
  // this flag unset.
  bool is_repeat = false;

  explicit operator bool() const { return stamp != 0; }
  friend bool operator==(const OwnCallId&, const OwnCallId&) = default;
};
[[nodiscard]] std::string to_string(OwnCallId);           // the value of Ringside-Call-Id
[[nodiscard]] OwnCallId parse_call_id(std::string_view);  // returns an empty id if the text is malformed

// The slots used by one worker's calls. Each key gets its own range of slots, so that its row only ever sees
// a few distinct ones.
class CallSlots {
 public:
  [[nodiscard]] OwnCallId take(std::uint32_t key_hash, WallTime now, Rng&);  // returns an id in a free slot
  void release(OwnCallId id) { slots_in_use_.erase(id.slot); }

 private:
  std::uint64_t first_slot_ = 0;  // the base of all slot numbers; drawn at random for the first call
  std::int64_t last_stamp_ = 0;
  boost::unordered_flat_set<std::uint64_t> slots_in_use_;
};

// Two numbers that are stored with a call, so that its response can be rebuilt for a retry. Their meaning
// depends on the kind of call: one that changes a feature's data stores whatever that feature needs.
struct CallResult {
  std::int64_t first = 0;   // if the call sets the value: the value's new version
  std::int64_t second = 0;  // if it sets the value: how many outgoing requests the key had yet to deliver
  friend bool operator==(const CallResult&, const CallResult&) = default;
};

// What the key's row says about earlier attempts of a call.
struct FoundCall {
  enum class Is : std::uint8_t {
    fresh,    // no attempt has had an effect
    done,     // an attempt has made its change
    voided,   // an attempt was answered without a change, so no other attempt may make one
    unknown,  // the call's record may have been replaced or dropped
  };
  Is is = Is::fresh;
  CallResult result{};  // set if `is` is `done`
};

// `calls` is Row::calls in these three functions.
[[nodiscard]] FoundCall find_call(const ValuePtr& calls, OwnCallId);
// Records a fresh call. If there is no result, the call is recorded as voided.
[[nodiscard]] ValuePtr with_call(const ValuePtr& calls, OwnCallId, std::optional<CallResult>);
// Drops the oldest records that exceed limits::recent_calls or are older than limits::recent_call_time.
[[nodiscard]] ValuePtr without_old_calls(const ValuePtr& calls, WallTime now);

}  // namespace ringside::keys

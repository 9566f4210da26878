// Row::calls is encoded as one DroppedCalls followed by a CallRecord for each slot, least recently used
// first.
//
// Row::calls lists recent API calls, so that retries can be deduplicated. A *slot* carries one call at a
// time, and a call's *stamp* is its start time, which increases with each call in the slot.
#include "daemon/keys/calls.hpp"

#include <algorithm>
#include <boost/endian/arithmetic.hpp>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"

namespace ringside::keys {
namespace {

using StoredNumber = boost::endian::little_int64_t;  // the same bytes on all hosts, without padding

struct CallRecord {
  boost::endian::little_uint64_t slot;
  StoredNumber stamp;
  StoredNumber repeat_stamp;   // stamp of the slot's last call that was recorded by a retry; 0: none
  StoredNumber first, second;  // the two numbers from which the call's response is rebuilt
  std::uint8_t has_result;
};

// The highest stamps among the dropped records. They are compared with a call's own stamp rather than the
// current time, so clocks don't need to agree.
struct DroppedCalls {
  StoredNumber stamp, repeat_stamp;
};

std::string_view call_bytes(const ValuePtr& calls) {
  return calls ? calls->bytes() : std::string_view();
}

// Removes one struct from the front of `bytes`. Missing bytes count as zero.
template <class Struct>
Struct take_struct(std::string_view& bytes) {
  Struct value{};
  bytes.remove_prefix(bytes.copy(reinterpret_cast<char*>(&value), sizeof value));
  return value;
}

void append_struct(std::string& bytes, const auto& value) {
  bytes.append(reinterpret_cast<const char*>(&value), sizeof value);
}

std::int64_t call_stamp_at(WallTime time) {
  return std::chrono::microseconds(time.time_since_epoch()).count();
}

}  // namespace

std::string to_string(OwnCallId id) {
  return to_string(RepeatId{id.slot, static_cast<std::uint64_t>(id.stamp)}) + (id.is_repeat ? " repeat" : "");
}

OwnCallId parse_call_id(std::string_view text) {
  const auto id = parse_repeat_id(take_until(text, ' '));
  return id ? OwnCallId{id->high, static_cast<std::int64_t>(id->low), text == "repeat"} : OwnCallId();
}

OwnCallId CallSlots::take(std::uint32_t key_hash, WallTime now, Rng& rng) {
  if (last_stamp_ == 0) first_slot_ = rng.next();
  last_stamp_ = std::max(last_stamp_ + 1, call_stamp_at(now));
  std::uint64_t slot = first_slot_ + (std::uint64_t{key_hash} << 32);
  while (!slots_in_use_.insert(slot).second) ++slot;
  return {slot, last_stamp_};
}

FoundCall find_call(const ValuePtr& calls, OwnCallId id) {
  using enum FoundCall::Is;
  std::string_view rest = call_bytes(calls);
  const auto dropped = take_struct<DroppedCalls>(rest);
  while (!rest.empty()) {
    const auto record = take_struct<CallRecord>(rest);
    if (record.slot != id.slot || record.stamp < id.stamp) continue;
    if (record.stamp > id.stamp) return {unknown};
    return {record.has_result != 0 ? done : voided, {record.first, record.second}};
  }
  // Only a retry can overtake a first attempt, so a first attempt is only compared with dropped retries. As a
  // result, a full list never causes a call to be refused in a healthy cluster.
  return {id.stamp > (id.is_repeat ? dropped.stamp : dropped.repeat_stamp) ? fresh : unknown};
}

ValuePtr with_call(const ValuePtr& calls, OwnCallId id, std::optional<CallResult> result) {
  const auto [first, second] = result.value_or(CallResult());
  CallRecord added{id.slot, id.stamp, id.is_repeat ? id.stamp : 0, first, second, result.has_value()};
  std::string_view rest = call_bytes(calls);
  std::string bytes;
  bytes.reserve(sizeof(DroppedCalls) + rest.size() + sizeof added);
  append_struct(bytes, take_struct<DroppedCalls>(rest));
  while (!rest.empty()) {
    if (const auto record = take_struct<CallRecord>(rest); record.slot != id.slot)
      append_struct(bytes, record);
    else
      added.repeat_stamp = std::max(added.repeat_stamp, record.repeat_stamp);
  }
  append_struct(bytes, added);
  return Value::make(bytes);
}

ValuePtr without_old_calls(const ValuePtr& calls, WallTime now) {
  std::string_view kept = call_bytes(calls);
  auto dropped = take_struct<DroppedCalls>(kept);
  const std::size_t size_before = kept.size();
  for (std::string_view rest = kept; !rest.empty(); kept = rest) {
    const auto record = take_struct<CallRecord>(rest);
    const bool fits = kept.size() <= limits::recent_calls * sizeof record;
    if (fits && record.stamp > call_stamp_at(now - limits::recent_call_time)) break;
    dropped = {std::max(dropped.stamp, record.stamp), std::max(dropped.repeat_stamp, record.repeat_stamp)};
  }
  if (kept.size() == size_before) return calls;
  std::string bytes;
  append_struct(bytes, dropped);
  return Value::make(bytes.append(kept));
}

}  // namespace ringside::keys

// The stored state of one key (Row), and the types that are used to read it from the store and write it back.
//
// A *part* is the data that one feature keeps in the row. A *slice* is one of the fixed groups into which
// keys are divided by hash.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <boost/smart_ptr/intrusive_ptr.hpp>
#include <compare>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/time.hpp"
#include "daemon/keys/part.hpp"
#include "daemon/keys/servers.hpp"

namespace ringside::keys {

class Value;
using ValuePtr = boost::intrusive_ptr<const Value>;  // null: no value, or deleted or expired

// Immutable bytes with a media type; threads may share them. The text follows the object in one allocation,
// because millions of values may be cached.
class Value {
 public:
  // Copies both arguments. Each must be smaller than 4 GiB.
  [[nodiscard]] static ValuePtr make(std::string_view bytes, std::string_view type = {});

  [[nodiscard]] std::string_view bytes() const { return {text(), bytes_size_}; }
  // The media type; empty: unspecified.
  [[nodiscard]] std::string_view type() const { return {text() + bytes_size_, type_size_}; }
  friend bool operator==(const Value& a, const Value& b) {
    return a.bytes() == b.bytes() && a.type() == b.type();
  }

 private:
  Value(std::uint32_t bytes, std::uint32_t type) : bytes_size_(bytes), type_size_(type) {}
  [[nodiscard]] const char* text() const { return reinterpret_cast<const char*>(this + 1); }
  friend void intrusive_ptr_add_ref(const Value* value) { ++value->ref_count_; }
  friend void intrusive_ptr_release(const Value*);

  mutable std::atomic<std::uint32_t> ref_count_ = 0;
  const std::uint32_t bytes_size_, type_size_;
};
// Value::type() of the daemon's own rows. Key listings and copies omit these rows.
inline constexpr std::string_view own_type = "application/vnd.ringside.own";

// The store deletes a value this long after it has expired. At that point, or this long after the value was
// deleted, it also deletes the row, unless the key has an alarm or any parts.
inline constexpr auto tombstone_time = std::chrono::hours(24);

// Distinguishes the histories that result from copying or restoring a store (decisions/0099). It is the time
// of the latest copy or restore, in milliseconds since 1970, or 0 if there has been none.
using Generation = std::int64_t;

struct Row {
  Version version;  // increases with every change, which fences off outdated writers
  ValuePtr value;
  WallTime expires{};  // when the value expires or was deleted; the epoch: never
  WallTime alarm{};    // when the app gets an alarm request for the key; the epoch: never
  // The trace span that set the alarm, followed by the alarm's delivery attempts. Null if there is neither.
  ValuePtr alarm_trace{};
  Parts parts{};  // the data that features keep for the key
  // The store's generation when the row was read or found missing. Changes to the row preserve it.
  Generation generation = 0;
  // The `version` at which the value was last set or deleted, or 0 if it never was. This is the only version
  // that apps see (decisions/0106).
  Version value_version{};
  ValuePtr calls{};  // the recent calls that other members have forwarded (calls.hpp); null: none

  [[nodiscard]] ValuePtr value_at(WallTime now) const {
    return expires != WallTime{} && expires <= now ? nullptr : value;
  }
};

// Identifies a request across retries: a digest of its key, Idempotency-Key, method and target. Zero: no id.
struct RepeatId {
  std::uint64_t high = 0, low = 0;

  explicit operator bool() const { return high != 0 || low != 0; }
  friend auto operator<=>(const RepeatId&, const RepeatId&) = default;
};
[[nodiscard]] std::string to_string(RepeatId);  // 32 hex digits
[[nodiscard]] std::optional<RepeatId> parse_repeat_id(std::string_view);

struct WantedResponse {  // a request to the store to look up a stored response
  RepeatId id;
  std::string_view key;  // the key that the request is for
  // The response is a receipt, which records that a delivery (a request that ringside retries until it
  // succeeds) has taken effect. The store returns it even if it has expired. If the delivery is_late() and
  // its sender no longer has it, the store reports a receipt even without finding one, because the real
  // receipt may have been deleted.
  bool is_receipt = false;
};

struct ResponseId {  // identifies a stored response
  RepeatId id;
  WallTime expires{};
  std::size_t bytes = 0;  // the size of StoredResponse::response
};
// How much of state.idempotency_max_per_key a key's unexpired responses use.
struct ResponseUse {
  std::int64_t bytes = 0;
  WallTime shrinks{};  // when `bytes` will next decrease; the epoch if it is already 0
};
// All responses of one key, or nullopt if there are too many to list.
using ResponseList = std::optional<std::vector<ResponseId>>;

// A request to the store to read one key.
struct WantedRow {
  std::string_view key;
  // The parts aren't loaded if the row has this generation and one of these versions, because the reader has
  // them in memory. There are several versions because a write may complete before the read.
  Generation generation = 0;
  std::array<Version, 3> cached_versions{};

  [[nodiscard]] bool is_cached(const Row& found) const {
    return found.version != Version() && found.generation == generation &&
           std::ranges::count(cached_versions, found.version) > 0;
  }
};

// The result of reading one key from the store. `responses` includes every response that was stored up to the
// row's version.
struct Loaded {
  Row row;
  ResponseList responses{};
  bool omits_parts = false;  // see WantedRow
};

// A stored response, which is returned to a retried request instead of running it again.
struct StoredResponse {
  RepeatId id;
  std::string response{};  // the HTTP response, or erased_response
  WallTime expires{};
  friend bool operator==(const StoredResponse&, const StoredResponse&) = default;
};
using StoredResponsePtr = std::shared_ptr<const StoredResponse>;

// Stored in place of an erased response. It is not valid HTTP, so no response equals it.
inline constexpr std::string_view erased_response = "erased";
// Returns a copy whose content is erased_response. The copy still keeps the request from running again.
[[nodiscard]] StoredResponsePtr erased(const StoredResponse&);

// One row to write, together with its stored responses. The write only succeeds if the store still has the
// row's generation, and the stored row still has the version `was`. Otherwise nothing is stored.
struct Write {
  std::string_view key;
  Row row;
  Version was;                               // the version that this write replaces
  std::vector<StoredResponsePtr> answers{};  // the responses to store with the row
  bool erases = false;  // also replaces the key's previously stored responses by erased_response
  Parts had{};          // the parts at version `was`; only the difference is written
};

// Why the store didn't write a row even though it was available.
enum class Obstacle : std::uint8_t {
  none,
  locked,    // another transaction holds the row, or the row of one of its stored responses
  rejected,  // a constraint, a trigger or a limit of the database has rejected the row
};

// The result of one Write.
struct Written {
  bool stored = false;
  Row now{};  // the store's current row; set if `stored` is false
  Obstacle obstacle = Obstacle::none;
  std::string cause{};  // describes the obstacle in a sentence that names the remedy
  // The write expected to replace an existing version, but the store had no row for the key. Refers to this
  // write if `stored`, and otherwise to the write that produced `now`.
  bool was_missing = false;
};

// The store has lost a change that it had confirmed, as when a lagging replica was promoted.
struct Loss {
  std::string key;
  Version had, has;  // the version that the store confirmed, and the one that it has now

  friend bool operator==(const Loss&, const Loss&) = default;
};

// A key and the time at which it has work to do, as the store lists them.
struct Alarm {
  std::string key;
  WallTime due;
  std::string label{};  // the value of AlarmScan::label

  friend bool operator==(const Alarm&, const Alarm&) = default;
};

// A scan of the alarms of some slices. The store reads them by slice, time and key.
struct AlarmScan {
  struct Position {
    ring::Slice slice;
    Alarm alarm;
  };

  ring::Slices slices{};
  WallTime from{}, until{};         // from <= due < until
  std::optional<Position> after{};  // nullopt: the first page
  // The column of ringside_state to scan. A feature can name its summary column instead (store::Summary), if
  // that holds a due time. A page may then be unsorted, and may be short.
  std::string_view column = "alarm";
  // For a feature's column: an SQL expression over the key's row in ringside_state, which yields text and never NULL.
  std::string_view label = "''";
};
struct AlarmPage {
  std::vector<Alarm> alarms{};
  std::optional<AlarmScan::Position> last{};  // nullopt: the scan is complete
};

}  // namespace ringside::keys

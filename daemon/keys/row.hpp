// The state of one key: the app's value and its version. It is one row in the store.
#pragma once

#include <compare>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/rng.hpp"
#include "daemon/base/time.hpp"

namespace ringside::keys {

// Identifies one value of one key, as in `17-a3f9c1`: the key's change count and 24 random bits. The random
// bits keep versions distinct when two members change the same value. Stored as one number.
// 0: the key has never had a value.
struct Version {
  static constexpr int random_bits = 24;

  std::int64_t number = 0;

  [[nodiscard]] std::int64_t count() const { return number >> random_bits; }
  [[nodiscard]] Version next(Rng& rng) const {
    const auto random = static_cast<std::int64_t>(rng.next() >> (64 - random_bits));
    return {((count() + 1) << random_bits) | random};
  }
  friend auto operator<=>(const Version&, const Version&) = default;
};
[[nodiscard]] std::string to_string(Version);

struct Value {
  std::string bytes;
  std::string type{};  // media type; empty: unspecified
  friend bool operator==(const Value&, const Value&) = default;
};
// Value::type of the daemon's own rows. Key listings omit these rows, so exports do too.
inline constexpr std::string_view own_type = "application/vnd.ringside.own";
using ValuePtr = std::shared_ptr<const Value>;  // null: no value, or deleted or expired

struct Row {
  Version version;
  ValuePtr value;
  WallTime expires{};  // when the value expires or was deleted; the epoch: never
  WallTime alarm{};    // when the app gets an alarm request for the key; the epoch: never

  [[nodiscard]] ValuePtr value_at(WallTime now) const {
    return expires != WallTime{} && expires <= now ? nullptr : value;
  }
};

// Identifies a repeatable request: a digest of its key, Idempotency-Key, method and target. Zero: no id.
struct RepeatId {
  std::uint64_t high = 0, low = 0;

  explicit operator bool() const { return high != 0 || low != 0; }
  friend auto operator<=>(const RepeatId&, const RepeatId&) = default;
};
[[nodiscard]] std::string to_string(RepeatId);  // 32 hex digits
[[nodiscard]] std::optional<RepeatId> parse_repeat_id(std::string_view);

// A stored response. A repeated request gets it instead of running again.
struct StoredResponse {
  RepeatId id;
  std::string response{};  // the HTTP response, or erased_response
  WallTime expires{};
  friend bool operator==(const StoredResponse&, const StoredResponse&) = default;
};
using StoredResponsePtr = std::shared_ptr<const StoredResponse>;

// Stored in place of an erased response. It is not valid HTTP, so earlier releases also refuse to replay it.
inline constexpr std::string_view erased_response = "erased";
// Returns a copy whose content is erased_response. The copy still keeps the request from running again.
[[nodiscard]] StoredResponsePtr erased(const StoredResponse&);

// One row to write, with its responses. The write succeeds only if the key's row in the store still has the
// version `was`; otherwise nothing is stored.
struct Write {
  std::string_view key;
  Row row;
  Version was;
  std::vector<StoredResponsePtr> answers{};
  bool erases = false;  // also replaces the key's previously stored responses by erased_response
};

// Why an available store has not written a row.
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
};

// An alarm as the store lists it.
struct Alarm {
  std::string key;
  WallTime due;

  friend bool operator==(const Alarm&, const Alarm&) = default;
};

}  // namespace ringside::keys

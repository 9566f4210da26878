// The state of one key: a value of the app, and the version that names it. In the store it is one row.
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

namespace ringside::state {

// Names one value of one key, as in `17-a3f9c1`: how often the key has changed, and 24 random bits, so that
// two members that change the same value never give two values the same name. One number in the store.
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
[[nodiscard]] std::optional<Version> parse_version(std::string_view);

struct Value {
  std::string bytes;
  std::string type{};  // media type; empty: not said
  friend bool operator==(const Value&, const Value&) = default;
};
// Value::type of the daemon's own rows. They are not listed, and so not exported.
inline constexpr std::string_view own_type = "application/vnd.ringside.own";
using ValuePtr = std::shared_ptr<const Value>;  // null: there is none, or no longer

struct Row {
  Version version;
  ValuePtr value;
  WallTime expires{};  // the value counts until then, or was deleted then; the epoch: it stays for ever
  WallTime alarm{};    // the app gets a request for the key then; the epoch: never

  [[nodiscard]] ValuePtr value_at(WallTime now) const {
    return expires != WallTime{} && expires <= now ? nullptr : value;
  }
};

// Names a request that may be sent again: a digest of its key, Idempotency-Key, method and target. Zero: it has no such
// name.
struct RepeatId {
  std::uint64_t high = 0, low = 0;

  explicit operator bool() const { return high != 0 || low != 0; }
  friend auto operator<=>(const RepeatId&, const RepeatId&) = default;
};
[[nodiscard]] std::string to_string(RepeatId);  // 32 hex digits
[[nodiscard]] std::optional<RepeatId> parse_repeat_id(std::string_view);

// The answer that a repeated request gets, instead of running again.
struct KeptAnswer {
  RepeatId id;
  std::string response{};  // the HTTP response, or erased_response
  WallTime expires{};
  friend bool operator==(const KeptAnswer&, const KeptAnswer&) = default;
};
using KeptAnswerPtr = std::shared_ptr<const KeptAnswer>;

// What erasure leaves of a response. It is no HTTP, so earlier versions refuse the repeat, too.
inline constexpr std::string_view erased_response = "erased";
// Says only that the request has run.
[[nodiscard]] KeptAnswerPtr erased(const KeptAnswer&);

// One row for the store, and the answers that belong to it. It counts only if the key's row there still has the version
// `was`; otherwise nothing of it is stored.
struct Write {
  std::string_view key;
  Row row;
  Version was;
  std::vector<KeptAnswerPtr> answers{};
  bool erases = false;  // the key's other answers in the store become erased_response
};

}  // namespace ringside::state

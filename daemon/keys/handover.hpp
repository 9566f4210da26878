// Messages about keys that stay (decisions/0067) and keys with state (0069). The ring owner asks all members
// which of its keys they hold or still use. Calls of the service `ringside` (proto/README.md). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace ringside::keys {

inline constexpr std::string_view held_keys_endpoint = "/held-keys";
// A transport header of that call: the name of the member that asks. Earlier versions neither send nor read it.
inline constexpr std::string_view asker_header = "member";
// The owner tells a member to release keys that another member also holds. The message is a HeldAnswer.
inline constexpr std::string_view lost_keys_endpoint = "/lost-keys";

// Both messages carry the digest of the sender's ring. A response is valid only if the digests match.
struct HeldQuestion {
  std::uint32_t ring = 0;
  std::string owner;  // address of the member that asks
  friend bool operator==(const HeldQuestion&, const HeldQuestion&) = default;
};
struct HeldAnswer {
  std::uint32_t ring = 0;
  std::vector<std::string> keys;  // the keys that the member holds; a key may contain any bytes
  // Only from a member with state: keys that a request still uses there, or whose last change is not stored.
  std::vector<std::string> in_use{};
  friend bool operator==(const HeldAnswer&, const HeldAnswer&) = default;
};
[[nodiscard]] std::string to_text(const HeldQuestion&);
[[nodiscard]] std::string to_text(const HeldAnswer&);
[[nodiscard]] std::optional<HeldQuestion> read_held_question(std::string_view);
[[nodiscard]] std::optional<HeldAnswer> read_held_answer(std::string_view);

// The keys that one member reports as held. The report is the member's claim to these keys.
struct HeldBy {
  std::string member;  // the member's name
  std::vector<std::string> keys;
  bool outranks_owner = false;  // this member wins a key that the ring owner also holds
  bool has_answered = true;     // false: `keys` is empty, and its previous response is still valid
};

}  // namespace ringside::keys

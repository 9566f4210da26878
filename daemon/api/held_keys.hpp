// What ringsides tell each other of keys that stay (decisions/0067) and of keys with state (0069): the owner of a key
// in the ring asks all members which of its keys they hold or still use. Calls of the service `ringside` (proto/README.md). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace ringside::api {

inline constexpr std::string_view held_keys_endpoint = "/held-keys";
// The owner tells a member to give up keys that another one holds, too. The message is a HeldAnswer.
inline constexpr std::string_view lost_keys_endpoint = "/lost-keys";

// Both name the digest of the sender's ring: the answer counts only if it is the same one.
struct HeldQuestion {
  std::uint32_t ring = 0;
  std::string owner;  // address of the member that asks
  friend bool operator==(const HeldQuestion&, const HeldQuestion&) = default;
};
struct HeldAnswer {
  std::uint32_t ring = 0;
  std::vector<std::string> keys;  // any bytes
  // Of a member that keeps state: keys that a request is still using there, or whose last change is not stored yet.
  std::vector<std::string> in_use{};
  friend bool operator==(const HeldAnswer&, const HeldAnswer&) = default;
};
[[nodiscard]] std::string to_text(const HeldQuestion&);
[[nodiscard]] std::string to_text(const HeldAnswer&);
[[nodiscard]] std::optional<HeldQuestion> read_held_question(std::string_view);
[[nodiscard]] std::optional<HeldAnswer> read_held_answer(std::string_view);

// One member's keys, for the workers.
struct HeldBy {
  std::string member;  // name
  std::vector<std::string> keys;
  bool outranks_owner = false;  // it keeps a key that the owner holds, too
  bool has_answered = true;     // false: `keys` is empty, and what it has said before still holds
};

}  // namespace ringside::api

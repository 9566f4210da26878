// The messages of a handover (decisions/0067, 0069), without I/O. After a ring change, an owner asks members
// which of its keys they hold or still use, by TChannel calls to service `ringside` (proto/README.md).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace ringside::keys {

// The call's arg2 is `{}`, or `>` and the last key of the previous page. A page is full if is_full_page().
inline constexpr std::string_view held_keys_endpoint = "/held-keys";
// A transport header of /held-keys with the asking member's name.
inline constexpr std::string_view member_header = "member";
// The owner tells a member to release keys that another member also holds. The message is a HeldAnswer.
inline constexpr std::string_view lost_keys_endpoint = "/lost-keys";
// The next two calls have the keys of a HeldAnswer, and their answer has one character for each key.
// A holder, named in member_header, tells the owner of new keys. The characters are Announced.
inline constexpr std::string_view learned_keys_endpoint = "/learned-keys";
// The owner asks a holder whether it still holds these keys. The characters are `y` and `n`.
inline constexpr std::string_view still_held_endpoint = "/still-held";

enum class Announced : char {
  known = 'y',    // the owner has recorded the holder
  taken = 't',    // another member holds the key
  full = 'f',     // the owner has reached limits::placed_keys
  unknown = '?',  // the owner has not answered in time
};

// `ring` in both messages is the digest of the sender's ring. An answer is valid only if the digests match.
struct HeldQuestion {
  std::uint32_t ring = 0;
  std::string owner;  // address of the member that asks
  friend bool operator==(const HeldQuestion&, const HeldQuestion&) = default;
};
struct HeldAnswer {
  std::uint32_t ring = 0;
  std::vector<std::string> keys;  // the keys that the member holds; a key may contain any bytes
  // Keys that a request still uses at the member, or whose last change is not stored. Only keys with state.
  std::vector<std::string> in_use{};
  friend bool operator==(const HeldAnswer&, const HeldAnswer&) = default;
};
[[nodiscard]] std::string to_text(const HeldQuestion&);
[[nodiscard]] std::string to_text(const HeldAnswer&);
[[nodiscard]] std::optional<HeldQuestion> read_held_question(std::string_view);
[[nodiscard]] std::optional<HeldAnswer> read_held_answer(std::string_view);

// The bytes that a key adds to a page, at most. A page ends with the key that fills limits::held_page_bytes.
[[nodiscard]] inline std::size_t page_bytes(const std::string& key) {
  return key.size() + 5;
}
[[nodiscard]] bool is_full_page(const std::vector<std::string>& keys);

// The keys that one member reports as held. The report is the member's claim to these keys.
struct HeldBy {
  std::string member;  // the member's name
  std::vector<std::string> keys;
  bool outranks_owner = false;  // if the ring owner also holds one of the keys, `member` keeps that key
  bool has_answered = true;     // false: `keys` is empty, and the member's previous report is still valid
};

}  // namespace ringside::keys

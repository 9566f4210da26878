// The messages of a handover (decisions/0067, 0104), without I/O. After a ring change, an owner asks members
// which of its keys they hold or still use, by TChannel calls to service `ringside` (proto/README.md).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace ringside::keys {

// The call's arg2 is `{}`, or `>` and the last key of the previous page.
inline constexpr std::string_view held_keys_endpoint = "/held-keys";
// A transport header of /held-keys with the asking member's name.
inline constexpr std::string_view member_header = "member";
// The owner, whose address is arg2, asks for the releases of keys in use. The call has the keys of the previous
// answer, as those of a HeldAnswer.
inline constexpr std::string_view released_keys_endpoint = "/released-keys";
// A transport header of these two calls. The receiver passes the call on to the member at that address.
inline constexpr std::string_view relay_header = "relay";
// The owner tells a member to give up keys that another member also holds. The message is a HeldAnswer.
inline constexpr std::string_view lost_keys_endpoint = "/lost-keys";
// The next two calls have the keys of a HeldAnswer, and their answer has one character for each key.
// A holder, named in member_header, tells the owner of new keys. The characters are Announced.
inline constexpr std::string_view learned_keys_endpoint = "/learned-keys";
// The owner asks a holder whether it still holds these keys. The characters are `y` and `n`.
inline constexpr std::string_view still_held_endpoint = "/still-held";

enum class Announced : char {
  known = 'y',    // the owner has recorded the holder
  taken = 't',    // another member holds the key
  in_use = 'u',   // the holder begins to await the owner's release, and repeats the announcement
  later = 'l',    // the owner still awaits reports, so the holder repeats it after a pause
  full = 'f',     // the owner has reached limits::placed_keys
  unknown = '?',  // the owner has not answered in time
};

// `ring` in both messages is the sender's Layout::digest(). An answer is valid only if the digests match.
struct HeldQuestion {
  std::uint32_t ring = 0;
  std::uint32_t since = 0;  // the digest of the last layout for which the owner has had all reports
  std::string owner;        // address of the member that asks
  friend bool operator==(const HeldQuestion&, const HeldQuestion&) = default;
};
struct HeldAnswer {
  std::uint32_t ring = 0;
  std::vector<std::string> keys;  // the keys that the member holds; a key may contain any bytes
  // Keys that a request still uses at the member, or whose last change is not stored.
  std::vector<std::string> in_use{};
  std::vector<std::string> others{};  // the addresses of further members that the owner has to ask
  friend bool operator==(const HeldAnswer&, const HeldAnswer&) = default;
};

// A member does not use the key any more.
struct Release {
  std::string key;
  // A write of that member may still reach the store. The new owner raises the row's version, so that it fails.
  bool needs_fence = false;
  friend bool operator==(const Release&, const Release&) = default;
};
struct ReleaseAnswer {
  std::vector<Release> releases{};
  bool has_more = false;  // further releases will follow
  friend bool operator==(const ReleaseAnswer&, const ReleaseAnswer&) = default;
};

[[nodiscard]] std::string to_text(const HeldQuestion&);
[[nodiscard]] std::string to_text(const HeldAnswer&);
[[nodiscard]] std::string to_text(const ReleaseAnswer&);
[[nodiscard]] std::optional<HeldQuestion> read_held_question(std::string_view);
[[nodiscard]] std::optional<HeldAnswer> read_held_answer(std::string_view);
[[nodiscard]] std::optional<ReleaseAnswer> read_release_answer(std::string_view);

// The bytes that a key adds to a page, at most. A page ends with the key that fills limits::held_page_bytes.
[[nodiscard]] inline std::size_t page_bytes(const std::string& key) {
  return key.size() + 5;
}
// Returns the last key of a full page, after which the next one begins; empty: the report is complete.
[[nodiscard]] std::string next_page(const HeldAnswer&);

// The keys that one member reports as held. The report is the member's claim to these keys.
struct HeldBy {
  std::string member;  // the member's name
  std::vector<std::string> keys;
  bool outranks_owner = false;  // if the ring owner also holds one of the keys, `member` keeps that key
  bool has_answered = true;     // false: `keys` is empty, and the member's previous report is still valid
};

}  // namespace ringside::keys

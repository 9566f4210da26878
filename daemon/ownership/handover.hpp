// The messages that members exchange during a handover, and their encoding (decisions/0067, 0104). After a
// ring change, an owner asks other members which of its keys are pinned to them or still in use there. The
// messages are TChannel calls to the service `ringside` (proto/README.md). This file does no I/O.
//
// A *handover* moves keys to their new owner. A *pin* keeps a key on one member, regardless of who owns it in
// the hash ring. That member is the *pin holder*. A *learned* key is an id that the app generated and
// ringside found in a response. A member *releases* a key when it stops using it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace ringside::ownership {

// Asks a member for its report (HeldQuestion, HeldAnswer). The call's arg2 is `{}` for the first page, and
// otherwise `>` followed by the last key of the previous page.
inline constexpr std::string_view held_keys_endpoint = "/held-keys";
// The transport header of /held-keys that carries the name of the asking member.
inline constexpr std::string_view member_header = "member";
// The owner asks which of the keys in use have been released. arg2 is the owner's address. The call
// acknowledges the keys of the previous answer by listing them, encoded as a HeldAnswer.
inline constexpr std::string_view released_keys_endpoint = "/released-keys";
// A transport header of the two calls above. It asks the receiver to relay the call to the member at the
// given address.
inline constexpr std::string_view relay_header = "relay";
// The owner tells a member to unpin keys that are also pinned to another member. The message is a HeldAnswer.
inline constexpr std::string_view lost_keys_endpoint = "/lost-keys";
// The next two calls carry a list of keys encoded as a HeldAnswer, and are answered with one character per
// key.
//
// A pin holder, named in member_header, tells the owner about newly learned keys. Each character of the
// answer is an Announced value.
inline constexpr std::string_view learned_keys_endpoint = "/learned-keys";
// The owner asks a member whether these keys are still pinned to it. Each character is `y` or `n`.
inline constexpr std::string_view still_held_endpoint = "/still-held";

// The owner's answer about one newly learned key.
enum class Announced : char {
  known = 'y',  // the owner has recorded the pin holder
  taken = 't',  // the key is pinned to another member
  // The owner still uses the key, so the pin holder starts waiting for its release and announces the key
  // again.
  in_use = 'u',
  later = 'l',    // the owner is still waiting for reports; announce the key again after a delay
  full = 'f',     // the owner has reached limits::placed_keys
  unknown = '?',  // the owner has not answered in time
};

// `ring` in both messages is the digest of the sender's layout (the ring and whatever else determines where
// keys are placed). An answer is valid only if the digests match.
struct HeldQuestion {
  std::uint32_t ring = 0;
  std::uint32_t since = 0;  // the digest of the last layout for which the owner received all reports
  std::string owner;        // address of the member that asks
  friend bool operator==(const HeldQuestion&, const HeldQuestion&) = default;
};
struct HeldAnswer {
  std::uint32_t ring = 0;
  std::vector<std::string> keys;  // the keys pinned to the member; a key may contain any bytes
  // Keys that a request still uses at the member, or whose last change is not stored.
  std::vector<std::string> in_use{};
  std::vector<std::string> others{};  // the addresses of other members that the owner must ask too
  friend bool operator==(const HeldAnswer&, const HeldAnswer&) = default;
};

// States that a member no longer uses the key.
struct Release {
  std::string key;
  // A write by that member may still reach the store, so the new owner must increment the row's version to
  // make that write fail.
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

// The maximum number of bytes that a key adds to a page. A page ends with the key that brings it up to
// limits::held_page_bytes.
[[nodiscard]] inline std::size_t page_bytes(const std::string& key) {
  return key.size() + 5;
}
// If the page is full, returns its last key, after which the next page begins. Returns an empty string if the
// report is complete.
[[nodiscard]] std::string next_page(const HeldAnswer&);

// The keys that one member reports as pinned to it. The report is the member's claim to these keys.
struct HeldBy {
  std::string member;  // the member's name
  std::vector<std::string> keys;
  bool outranks_owner = false;  // if a key is also pinned to its ring owner, `member` keeps the key
  bool has_answered = true;     // false: `keys` is empty, and the member's previous report is still valid
};

}  // namespace ringside::ownership

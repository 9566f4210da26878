// One row of the member list, and the labels that ringside gossips in it. The row is kept small because
// simulated clusters hold a million rows. It doesn't contain the address, which is the list's key. Control
// thread only.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/swim/precedence.hpp"
#include "proto/ringpop/messages.hpp"

namespace ringside::swim {

struct Member {
  ringpop::Status status = ringpop::Status::alive;
  std::int32_t label_checksum = 0;  // cached checksum of `labels`; breaks ties in precedence.hpp
  std::int64_t incarnation = 0;
  ringpop::Labels labels;
  bool unverified = false;       // known only from gossip, so it owns no keys yet
  bool holds_place = false;      // dead, but kept in the ring until its new address has been pinged
  std::uint32_t rtt_micros = 0;  // smoothed round-trip time of direct pings; 0: none was answered yet
  bool has_served = false;       // the member is or has been in the ring
  bool has_left = false;         // left on purpose, so its tombstone does not indicate a failure
};

// Returns the fields that decide which of two changes about the member wins.
[[nodiscard]] inline Standing standing(const Member& member) {
  return {member.status, member.incarnation, member.label_checksum};
}

// Whether the member owns keys in this node's ring.
[[nodiscard]] inline bool in_ring(const Member& member) {
  return member.holds_place || (reachable(member.status) && !member.unverified);
}

// A member that has status `leave` but is still running uses this label to say why it is out of the ring. A
// member that leaves for good does not set it.
inline constexpr const char* app_label = "__app";
// The values of app_label.
inline constexpr const char* app_is_down = "down";
inline constexpr const char* app_is_absent = "none";
inline constexpr const char* is_damped = "damped";
inline constexpr const char* is_excluded = "excluded";
inline constexpr const char* is_unreachable = "unreachable";

[[nodiscard]] inline std::string_view label_of(const ringpop::Labels& labels, std::string_view key) {
  for (const auto& [name, value] : labels) {
    if (name == key) return value;
  }
  return {};
}

// Returns the value of a label if it is a decimal number from 1 to `most`.
[[nodiscard]] inline std::optional<int> number_in(const ringpop::Labels& labels, std::string_view key,
                                                  int most) {
  const std::string_view text = label_of(labels, key);
  if (text.empty()) return std::nullopt;
  const auto number = parse_integer(text);
  if (!number || *number < 1 || *number > most) return std::nullopt;
  return static_cast<int>(*number);
}

// Whether the member still gossips: it is alive or suspect, or has status `leave` with a reason in app_label.
[[nodiscard]] inline bool still_gossips(ringpop::Status status, const ringpop::Labels& labels) {
  return reachable(status) || (status == ringpop::Status::leave && !label_of(labels, app_label).empty());
}

[[nodiscard]] inline bool damped(const Member& member) {
  return member.status == ringpop::Status::leave && label_of(member.labels, app_label) == is_damped;
}

[[nodiscard]] inline bool says_unreachable(const Member& member) {
  return member.status == ringpop::Status::leave && label_of(member.labels, app_label) == is_unreachable;
}

// Set by a member that has left and no longer serves anything (Node::say_goodbye).
inline constexpr const char* gone_label = "__gone";
[[nodiscard]] inline bool is_gone(const ringpop::Labels& labels) {
  return !label_of(labels, gone_label).empty();
}

// This label's value changes whenever the member's app loses its in-memory state (Config::app_life).
inline constexpr const char* life_label = "__life";

// The label that identifies the member's state store (Config::store).
inline constexpr const char* store_label = "__store";
[[nodiscard]] inline std::string_view store_of(const ringpop::Labels& labels) {
  return label_of(labels, store_label);
}

// The label that tells which of the store's rows is this member's lease (Config::process).
inline constexpr const char* process_label = "__process";

// The label that holds a member's ring.points. If it is missing or invalid, Ringpop's default applies.
inline constexpr const char* points_label = "__points";
[[nodiscard]] inline int points_of(const ringpop::Labels& labels) {
  return number_in(labels, points_label, limits::ring_points).value_or(limits::ringpop_points);
}

// The label that names the actor types of the member's app (Config::actor_types).
inline constexpr const char* actors_label = "__actors";

// The label that holds a member's weight as a decimal number. A missing or invalid label means weight 1.
inline constexpr const char* weight_label = "__weight";
[[nodiscard]] inline int weight_of(const ringpop::Labels& labels) {
  return number_in(labels, weight_label, limits::weight).value_or(1);
}

// Returns the member's name: its identity label, or its address if it has no such label (spec C.7).
[[nodiscard]] inline std::string_view name_of(std::string_view address, const ringpop::Labels& labels) {
  const std::string_view identity = label_of(labels, ringpop::identity_label);
  return identity.empty() ? address : identity;
}

}  // namespace ringside::swim

// The most recent turns that one worker has served, which are shown when a key is inspected (decisions/0117).
// A turn is the handling of one request while it has exclusive access to its key.
//
// Because every turn is recorded, entries are reused, and live in small ring buffers called groups. The
// key's hash selects the group, so a busy key only displaces the keys that share its groups. Reads go to a
// different group than writes, so that a key's reads don't displace its state changes. Failed turns are also
// kept in groups of their own, where only other failures can displace them.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "daemon/base/limits.hpp"
#include "daemon/base/time.hpp"
#include "daemon/obs/turn_details.hpp"

namespace ringside::obs {

// What caused a request. `call` is a request that ringside serves itself instead of passing it to the app.
enum class RequestKind : std::uint8_t {
  request,
  call,
  message,
  alarm,
  socket_open,
  socket_message,
  socket_close,
  socket_resume
};

[[nodiscard]] inline std::string_view name_of(RequestKind kind) {
  constexpr std::array names{"request",     "call",           "message",      "alarm",
                             "socket_open", "socket_message", "socket_close", "socket_resume"};
  return names[static_cast<std::size_t>(kind)];
}

// Stores the first `most` bytes of a string, without allocating.
template <std::uint8_t most>
class TruncatedText {
 public:
  void assign(std::string_view text) { size_ = static_cast<std::uint8_t>(text.copy(bytes_.data(), most)); }
  [[nodiscard]] std::string_view view() const { return {bytes_.data(), size_}; }

 private:
  std::array<char, most> bytes_{};
  std::uint8_t size_ = 0;
};

struct TurnResult {
  std::string_view error{};  // the error code that ringside sent to the client; a static string
  std::int64_t version = 0;  // state version written, or else read; 0: unknown or no state
  std::uint16_t status = 0;  // 0: there was no response
  // Whether the turn changed the key's state; nullopt if the store had not responded when the request ended.
  std::optional<bool> has_changed = false;
  bool is_replay = false;   // a stored response was replayed, so the app did not run
  bool has_failed = false;  // the request was sent to the app, and ended with an error
};

struct RecentTurn {
  Instant ended{};
  Duration took{}, waited{};
  TurnResult result{};
  RequestKind kind = RequestKind::request;
  TruncatedText<10> method{};
  TruncatedText<72> path{};  // without the query, which may contain a secret
  TruncatedText<36> request_id{};
  TurnDetails details{};
};

// Turns of one key that have failed in the same way.
struct FailedTurns {
  RecentTurn last;
  Instant first_ended{};
  std::uint64_t count = 1;
};

class RecentTurns {
 public:
  // Returns the entry for a new turn. The caller must set all its fields.
  [[nodiscard]] RecentTurn& add(std::string_view key, bool is_read) {
    const std::size_t hash = hash_of(key);
    std::unique_ptr<Group>& group = groups_[index_of(hash, is_read)];
    if (!group) group = std::make_unique<Group>();
    Entry& entry = group->entries[group->added++ % limits::key_turns];
    entry.hash = hash;
    return entry.turn;
  }

  // Keeps a copy of a failed turn. A repetition only updates its entry, so that a job which fails every second
  // doesn't displace the key's other failures.
  void add_failure(std::string_view key, const RecentTurn&);

  // These append the key's entries, in no particular order.
  void collect(std::string_view key, std::vector<RecentTurn>& out) const;
  void collect(std::string_view key, std::vector<FailedTurns>& out) const;

  // Appends the newest failures of all keys, with only a few keys for each path and status. Messages are left out,
  // because the store has their failures, and so are failures whose details were erased.
  void collect_newest_failures(std::vector<FailedTurns>& out) const;

  // Removes the TurnDetails from all entries of these keys.
  void erase_details(const ErasedKeys&);

 private:
  struct Entry {
    std::size_t hash = 0;
    RecentTurn turn;
  };
  struct Group {
    std::size_t added = 0;
    std::array<Entry, limits::key_turns> entries;
  };
  struct FailureEntry {
    std::size_t hash = 0;
    FailedTurns turns;
  };

  // Entries identify their key only by this hash. The ring's 32-bit hash would be too short, because a
  // collision is likely among 100,000 keys.
  static std::size_t hash_of(std::string_view key) { return std::hash<std::string_view>()(key); }
  static std::size_t index_of(std::size_t hash, bool is_read) {
    return (hash + (is_read ? 1 : 0)) % limits::turn_groups;
  }

  std::array<std::unique_ptr<Group>, limits::turn_groups> groups_;
  std::array<std::vector<FailureEntry>, limits::failure_groups> failure_groups_;
};

}  // namespace ringside::obs

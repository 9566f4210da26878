// The last turns that one worker has served, for the page of a key (decisions/0117).
//
// Each turn is recorded, so an entry has a fixed size and overwrites the oldest one of its group. The key's hash chooses
// the group. A busy key therefore displaces only the keys of that group, and its reads do not displace its changes.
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

namespace ringside::obs {

// What has caused a request. `call`: ringside serves it in place of the app.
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

// The first `most` bytes of a text.
template <std::uint8_t most>
class CutText {
 public:
  void assign(std::string_view text) { size_ = static_cast<std::uint8_t>(text.copy(bytes_.data(), most)); }
  [[nodiscard]] std::string_view view() const { return {bytes_.data(), size_}; }

 private:
  std::array<char, most> bytes_{};
  std::uint8_t size_ = 0;
};

struct TurnResult {
  std::string_view error{};  // the code of the error that the client has got from ringside; static text
  std::int64_t version = 0;  // that the turn has set, or else has seen; 0: unknown, or there is no value
  std::uint16_t status = 0;  // 0: no response has come
  std::optional<bool> has_changed =
      false;               // the value; nullopt: the store had not answered when the request ended
  bool is_replay = false;  // the response is a stored one, and the app has not run
};

struct RecentTurn {
  Instant ended{};
  Duration took{}, waited{};
  TurnResult result{};
  RequestKind kind = RequestKind::request;
  CutText<10> method{};
  CutText<72> path{};  // without the query, which may be a secret
  CutText<36> request_id{};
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

  // Appends the turns of the key, in no particular order.
  void collect(std::string_view key, std::vector<RecentTurn>& out) const {
    const std::size_t hash = hash_of(key);
    for (const bool is_read : {false, true}) {
      const std::unique_ptr<Group>& group = groups_[index_of(hash, is_read)];
      for (std::size_t i = 0; group && i < std::min(group->added, limits::key_turns); ++i)
        if (group->entries[i].hash == hash) out.push_back(group->entries[i].turn);
    }
  }

 private:
  struct Entry {
    std::size_t hash = 0;
    RecentTurn turn;
  };
  struct Group {
    std::size_t added = 0;
    std::array<Entry, limits::key_turns> entries;
  };

  // The hash stands for the key. That of the ring has 32 bits, so two of 100,000 keys would probably share it.
  static std::size_t hash_of(std::string_view key) { return std::hash<std::string_view>()(key); }
  static std::size_t index_of(std::size_t hash, bool is_read) {
    return (hash + (is_read ? 1 : 0)) % limits::turn_groups;
  }

  std::array<std::unique_ptr<Group>, limits::turn_groups> groups_;
};

}  // namespace ringside::obs

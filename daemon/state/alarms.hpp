// Schedules the alarms that this node sends to its app. A pure value: it has no clock, thread or store.
//
// The store has the alarms of all keys. Polls of the store add this node's alarms that are due soon. Each is
// sent as a request, whose response removes the alarm or stores its next time. A failed alarm is retried
// indefinitely, after 1, 2, 4 ... 300 seconds.
//
// The number of alarms in flight is limited. An alarm without a response after limits::alarm_slow_time is
// slow: it frees its slot, so that hanging handlers do not block the alarms of other keys.
#pragma once

#include <boost/unordered/unordered_map.hpp>
#include <cstddef>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "daemon/base/text_hash.hpp"
#include "daemon/base/time.hpp"

namespace ringside::state {

struct Alarm {
  std::string key;
  WallTime due;
  friend bool operator==(const Alarm&, const Alarm&) = default;
};

class Alarms {
 public:
  explicit Alarms(std::size_t at_once) : at_once_(at_once) {}

  // Adding a known alarm has no effect. A different time for the same key replaces the previous one.
  void add(std::string_view key, WallTime due);

  // The next alarm to send; ended() must follow. nullopt: none is due, or the in-flight limit is reached.
  [[nodiscard]] std::optional<Alarm> next(WallTime now);

  enum class End : unsigned char {
    over,    // it was sent, cancelled or set to another time, or the key has another owner
    failed,  // the app did not accept it
    again,   // it was not sent, because the key stayed at another member until now
  };
  void ended(std::string_view key, End, WallTime now);

  // When to call next() again. WallTime::max(): after the next ended() or add().
  [[nodiscard]] WallTime wake_at() const;
  [[nodiscard]] std::size_t slow() const { return under_way_ - recent_.size(); }
  [[nodiscard]] std::size_t size() const { return entries_.size(); }

 private:
  struct Entry {
    WallTime due;
    WallTime send_at;  // or when it was sent
    int failures = 0;
    bool sent = false;
    std::optional<WallTime> next{};  // a new due time that was set while this alarm is in flight
  };
  using Entries = boost::unordered_map<std::string, Entry, TextHash, std::equal_to<>>;

  void wait(Entries::value_type&, WallTime send_at);

  std::size_t at_once_, under_way_ = 0;
  Entries entries_;
  // Sorted by Entry::send_at; the keys point into `entries_`. `recent_`: in flight and not slow.
  std::set<std::pair<WallTime, std::string_view>> waiting_, recent_;
};

}  // namespace ringside::state

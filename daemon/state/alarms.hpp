// Which alarms this node sends to its app, and when: a value, without clock, thread or store.
//
// The store has the alarms of all keys. Looks into it add those of this node's keys that are due soon. Each is sent as a
// request, whose answer stores that the alarm is over, or its next time. One that fails is sent again after 1, 2, 4 ...
// 300 seconds, without end.
//
// Only so many are in flight at once. One that has no answer after limits::alarm_slow_time is slow: it gives its place
// to the next one, so that handlers that hang do not stop the alarms of other keys.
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

  // An alarm that is known already stays as it is; another time for the key replaces the former one.
  void add(std::string_view key, WallTime due);

  // The next one to send; nullopt: none is due, or as many are under way as may be. Each has to end.
  [[nodiscard]] std::optional<Alarm> next(WallTime now);

  enum class End : unsigned char {
    over,    // it was sent, cancelled or set to another time, or the key has another owner
    failed,  // the app has not taken it
    again,   // it was not sent, because the key stayed at another member until now
  };
  void ended(std::string_view key, End, WallTime now);

  // When next() has to be called again; WallTime::max(): when one has ended, or was added.
  [[nodiscard]] WallTime wake_at() const;
  [[nodiscard]] std::size_t slow() const { return under_way_ - recent_.size(); }
  [[nodiscard]] std::size_t size() const { return entries_.size(); }

 private:
  struct Entry {
    WallTime due;
    WallTime send_at;  // or when it was sent
    int failures = 0;
    bool sent = false;
    std::optional<WallTime> next{};  // set while this one is under way
  };
  using Entries = boost::unordered_map<std::string, Entry, TextHash, std::equal_to<>>;

  void wait(Entries::value_type&, WallTime send_at);

  std::size_t at_once_, under_way_ = 0;
  Entries entries_;
  // By Entry::send_at; the keys are those of `entries_`. Recent ones are in flight and not slow.
  std::set<std::pair<WallTime, std::string_view>> waiting_, recent_;
};

}  // namespace ringside::state

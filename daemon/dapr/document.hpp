// An actor's stored document: its state and its reminders, in the one row of its key. The value is this
// Protocol Buffers message, with the media type document_type:
//
//   message Actor {
//     fixed64 stamp = 1;               // changes with each change of `state`; the first field
//     repeated State state = 2;        // sorted by key
//     repeated Reminder reminders = 3;
//   }
//   message State { string key = 1; bytes value = 2; int64 expires = 3; }
//   message Reminder {
//     string name = 1; bytes data = 2;                       // JSON; empty: none
//     string due_time = 3; string period = 4; string ttl = 5;  // as they were registered
//     int64 due = 6; int32 calls_left = 7; int64 ends = 8;   // schedule.hpp
//     int64 failures = 9; int64 retry = 10;                  // consecutive failed calls; time of the retry
//     int64 retry_interval = 11; int64 attempts = 12;        // FailurePolicy
//   }
//
// Times are milliseconds since 1970; 0: never. A member keeps each reminder as a message of the actor to itself,
// and only its name here (service/service.hpp). `ringside state import` writes whole reminders,
// and sets the alarm of the row to the time of the next one.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/time.hpp"
#include "daemon/dapr/schedule.hpp"

namespace ringside::dapr {

inline constexpr std::string_view document_type = "application/vnd.ringside.dapr-actor";

struct StateValue {
  std::string key, value;
  WallTime expires{};  // when the value expires; WallTime{}: never
  friend bool operator==(const StateValue&, const StateValue&) = default;
};

// How a reminder's failed call is retried. After the last attempt, the reminder waits for its next period.
struct FailurePolicy {
  Millis interval{};          // pause between attempts; 0: one second at first, growing to four minutes
  std::int64_t attempts = 0;  // maximum, including the first attempt; 0: no limit
  friend bool operator==(const FailurePolicy&, const FailurePolicy&) = default;
};

struct Reminder {
  std::string name;
  std::string data{};  // the payload for the app, as JSON; empty: none
  Times times{};       // due time, period and ttl, as the strings that were registered
  Schedule schedule{};
  FailurePolicy policy{};
  std::int64_t failures = 0;
  WallTime retry{};  // time of the next attempt after a failed call

  [[nodiscard]] WallTime due() const { return retry == WallTime{} ? schedule.due : retry; }
  friend bool operator==(const Reminder&, const Reminder&) = default;
};

// One operation of a transaction.
struct Operation {
  bool removes = false;
  std::string key, value{};
  Millis ttl{};  // time until the value expires; 0: never
  friend bool operator==(const Operation&, const Operation&) = default;
};

struct Document {
  std::uint64_t stamp = 0;  // changes with each change of `state`; 0: there is no state
  std::vector<StateValue> state;
  std::vector<Reminder> reminders;

  // Applies the operations and drops expired values. `new_stamp` must not be 0.
  void apply(std::span<const Operation>, WallTime now, std::uint64_t new_stamp);

  void set(Reminder);                           // adds the reminder, or replaces the one with the same name
  bool remove_reminder(std::string_view name);  // false: no reminder has that name
  [[nodiscard]] const Reminder* find_reminder(std::string_view name) const;
  [[nodiscard]] const Reminder* next_reminder() const;  // the reminder due first; null: no reminders
  // Records the result of a reminder's call. False: the reminder has been changed or removed in the meantime.
  bool called(const Reminder&, bool succeeded, WallTime now);

  [[nodiscard]] bool empty() const { return state.empty() && reminders.empty(); }
  // The time until the whole document has expired; 0: it never expires.
  [[nodiscard]] Millis lifetime(WallTime now) const;
  friend bool operator==(const Document&, const Document&) = default;
};

[[nodiscard]] std::string encode(const Document&);
[[nodiscard]] std::size_t bytes_of_reminders(const Document&);  // size of the reminders in encode()'s output
// nullopt: the bytes are not a valid document. Empty input gives an empty document.
[[nodiscard]] std::optional<Document> decode(std::string_view);
// Returns the stamp of an encoded document without decoding the rest; 0 if the stamp cannot be read.
[[nodiscard]] std::uint64_t stamp_of(std::string_view) noexcept;

struct Found {
  bool readable = true;
  std::optional<std::string_view> value{};  // a view into the document
};
// Looks up one state value in an encoded document, without decoding the other values.
[[nodiscard]] Found find_value(std::string_view document, std::string_view key, WallTime now) noexcept;

}  // namespace ringside::dapr

// The stored document of an actor, which holds its state and its reminders in the row of the actor's key. The
// row's value is the following Protocol Buffers message, with the media type document_type:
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
// Times are in milliseconds since 1970, and 0 means never. A running member stores each reminder as a message
// from the actor to itself, and keeps only the reminder's name in this document (service/service.hpp).
// `ringside state import` writes complete reminders instead, and sets the row's alarm to when the first of
// them is due.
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
  Millis interval{};          // retry delay; 0: exponential backoff from one second to four minutes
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
  // Records the result of a reminder's call, and schedules its retry or next call, or removes it if there is
  // none. Returns false if the reminder has been changed or removed in the meantime.
  bool record_reminder_call(const Reminder&, bool succeeded, WallTime now);

  [[nodiscard]] bool empty() const { return state.empty() && reminders.empty(); }
  // Returns the time until the whole document expires, or 0 if it never does.
  [[nodiscard]] Millis lifetime(WallTime now) const;
  friend bool operator==(const Document&, const Document&) = default;
};

[[nodiscard]] std::string encode(const Document&);
[[nodiscard]] std::size_t bytes_of_reminders(const Document&);  // size of the reminders in encode()'s output
// Returns nullopt if the bytes are not a valid document. Empty input gives an empty document.
[[nodiscard]] std::optional<Document> decode(std::string_view);
// Returns the stamp of an encoded document without decoding the rest; 0 if the stamp cannot be read.
[[nodiscard]] std::uint64_t stamp_of(std::string_view) noexcept;

// The result of find_value(). `readable` is false if the document is malformed.
struct Found {
  bool readable = true;
  std::optional<std::string_view> value{};  // a view into the document
};
// Looks up one state value in an encoded document, without decoding the other values.
[[nodiscard]] Found find_value(std::string_view document, std::string_view key, WallTime now) noexcept;

}  // namespace ringside::dapr

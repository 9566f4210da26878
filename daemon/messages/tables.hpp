// Stores outboxes in the tables ringside_messages and ringside_spill_lists, and queries them for the API and the metrics. The paused
// paths are in a column of ringside_store. All functions run on a store thread, and may block.
//
// A key's outbox holds the messages that it has yet to deliver. A slice is one of the fixed hash ranges by
// which stored rows are indexed.
#pragma once

#include "daemon/messages/model/outbox.hpp"
#include "daemon/store/part_tables.hpp"

namespace ringside::messages {

[[nodiscard]] const store::PartTables& tables();
// The column of ringside_state that holds next_due() of each key's outbox, for keys::AlarmScan.
inline constexpr std::string_view next_due_column = "next_message";
// For AlarmScan::label: the queue that all of a key's messages are in. It is empty if they are in several, or if there
// are too many of them to check cheaply.
[[nodiscard]] std::string_view only_queue_sql();

struct KeyedMessage {
  std::string key;  // the key whose outbox holds the message
  MessagePtr message;
};

// Selects the messages to list. The result is ordered by encoded key, then by message number.
struct MessageScan {
  std::string key{};  // the outbox's key; empty: all keys that begin with `prefix`
  std::string prefix{};
  std::string after{};  // the page starts after message `after_number` of this key
  std::int64_t after_number = 0;
  bool only_failed = false;     // only failing and dead-lettered messages; uses an index
  bool only_repeating = false;  // only schedules; uses an index
  // Only messages that pass this filter are listed.
  std::function<bool(const Message&)> has = [](const Message&) { return true; };
};
// Returns up to `most` messages. Their bodies and baggage may be truncated.
[[nodiscard]] store::Answer<store::Page<KeyedMessage>> list_messages(store::Sql&, const MessageScan&,
                                                                     int most);

// Selects the messages of one outbox that match this name or one of these handles.
struct MessageChoice {
  std::string name;  // not empty
  std::vector<keys::RepeatId> handles{};
  std::string receiver{};  // empty: any

  [[nodiscard]] bool has(const Message&) const;
};
struct DeadMessages {
  std::vector<MessagePtr> messages{};
  keys::Version since{};  // the row version to pass as MessageChange::dead_since
};
// Returns the key's matching dead letters, at most limits::chosen_messages + 1 of them.
[[nodiscard]] store::Answer<DeadMessages> find_dead(store::Sql&, std::string_view key, const MessageChoice&);

// Returns the wanted page of one of the key's spill lists.
[[nodiscard]] store::Answer<Refill> read_spilled(store::Sql&, std::string_view key, const WantedPage&);
// Returns those of the key's spilled messages that the choice names by their ids.
[[nodiscard]] store::Answer<Refill> find_spilled(store::Sql&, std::string_view key, const MessageChoice&);

struct MessageCounts {
  std::int64_t due = 0, failing = 0, dead = 0;
  Millis oldest_due{};  // how long the oldest due message has been due
};
// With several servers, only the shards of these slices are counted.
[[nodiscard]] store::Answer<MessageCounts> count_messages(store::Sql&, const ring::Slices&, WallTime now);

// Returns keys that have a message for which Message::is_ahead_of_clock(). Uses an index.
[[nodiscard]] store::Answer<std::vector<std::string>> keys_ahead_of_clock(store::Sql&, const ring::Slices&,
                                                                          WallTime now);

// Selects a page of queues, ordered by their encoded names.
struct QueueScan {
  std::string prefix, after;
  int most;
};
struct QueueDepth {
  std::string queue;
  std::int64_t due = 0, scheduled = 0, dead = 0;
  std::int64_t failing = 0;  // these are also either due or scheduled
  Millis oldest_due{};       // how long the oldest due message has been due
};
// Reads the whole table, because an index by queue would slow down every write for the sake of a rare call.
[[nodiscard]] store::Answer<std::vector<QueueDepth>> count_queues(store::Sql&, const QueueScan&,
                                                                  WallTime now);

// The failing and dead-lettered messages of one queue whose last attempts had the same Message::cause.
struct FailureGroup {
  std::string queue, cause;
  std::int64_t failing = 0, dead = 0;
  std::string first_key{};  // the first outbox with such a message, in the order of list_messages()
  std::optional<KeyedMessage>
      example{};  // the newest; nullopt: it has changed in the meantime. Its body may be truncated
};
// Returns the `most` largest groups, largest first. Reads all failed messages, but no others.
[[nodiscard]] store::Answer<std::vector<FailureGroup>> group_failures(store::Sql&, int most);

// Read and change the paths and queues to which deliveries are paused. Call both only on server 0.
[[nodiscard]] store::Answer<PausedPaths> paused_paths(store::Sql&);
[[nodiscard]] store::Answer<void> set_paused(store::Sql&, std::string_view pattern, bool is_paused);

}  // namespace ringside::messages

// The database schema, for both engines. Private to store/. See decisions/0089 and 0113 for the reasons.
//
//   ringside_state     one keys::Row for each key
//     key            text    percent-encoded (%XX) where it is not plain ASCII, as in all tables
//     version        bigint  change count and random bits (keys::Version)
//     was            bigint  the version that a write expected; see insert_state() in postgres_write.cpp
//     value          bytes   null: deleted
//     type           text    media type of the value; empty: not specified
//     expires        bigint  like all times, in milliseconds since 1970 by the store's clock; 0: never
//     changed        bigint  time of the last write
//     alarm          bigint  when the key's alarm is due; 0: no alarm
//     slice          bigint  ring::Slice of the key, as in all tables that have a key
//     alarm_trace    bytes   the span that set the alarm, and the alarm's attempts; null: neither
//     next_message   bigint  keys::next_due() of the key's outbox
//     streams_until  bigint  keys::Streams::expires; 0: the key has no streams
//     value_version  bigint  the `version` that last set or deleted the value; 0: never set
//     calls          bytes   the records of recent calls (keys/calls.cpp); null: none
//     sockets        bigint  the number of the key's sockets
//   ringside_answers   one keys::StoredResponse for each request with an Idempotency-Key, and for each
//                      receipt of a delivered message
//   ringside_messages  one keys::Message per row. messages.cpp describes the `request` column
//   ringside_streams   one keys::Stream per row. `version` is the stream's id, and `producers` begins with
//                      its `seq`. `lifetime` is -1 if there is none. `expires` is 1 for a deleted stream
//                      that still has chunks. `forks` is only written when the store gets a new
//                      generation. `retention` is a keys::Retention as text
//   ringside_chunks    one or more keys::Chunk per row. `name` is the stream's id in hex
//   ringside_sockets   one keys::Socket per row. `code` is 0 unless the socket has a pending close
//   ringside_members   one ownership::Presence for each running member. Copies omit this table. members.cpp
//                      describes the `ring` column
//   ringside_store     a single row with the store's random id, its format, the app that owns it, its
//                      generation, and the paused paths
//
// An SQLite store has two more tables (sqlite_layout.hpp).
#pragma once

#include <set>
#include <string>
#include <vector>

#include "daemon/store/store.hpp"

namespace ringside::store {

// Any change to the tables needs new numbers for both formats. A store in any other format is refused
// (decisions/0100).
inline constexpr int plain_format = 13;
inline constexpr int distributed_format = 14;  // for Citus: each primary key includes the slice

// The generation of a store while copy() fills it for the first time. It remains if the copy fails.
inline constexpr keys::Generation unfinished = -1;

// The row of ringside_store. Only its first three columns are the same in all formats.
struct Identity {
  std::string id;
  std::int64_t format = plain_format;
  std::string app;
  keys::Generation generation = 0;
  std::string paused{};  // the raw `paused` column; only copies read it
};

// What currently exists in a store.
struct Contents {
  std::optional<Identity> identity{};  // read this before `parts`, as it is created after them
  std::set<std::string> parts{};       // names of tables and indexes
};

enum class Dialect : std::uint8_t { sqlite, postgres, cockroach };

// What the caller requires of a store.
struct Expected {
  std::string app{};         // Options::app
  std::string id{};          // the store's id when this process last opened it; empty: not opened yet
  bool is_replaced = false;  // a copy will overwrite the store, so it may be unfinished or lack tables
};

// Returns the statements that create the missing tables, indexes and triggers, but not the row of
// ringside_store. Fails if this member must not use the store. `where` names the store in error messages.
//
// Once that row exists, only indexes, ringside_answer_keys with its triggers, and ringside_members may be
// missing, unless Expected::is_replaced is set.
[[nodiscard]] Answer<std::vector<std::string>> missing_parts(const Contents&, Dialect,
                                                             const std::string& where, const Expected&);

[[nodiscard]] Failure unfinished_copy(const std::string& where);
[[nodiscard]] Failure without_tables(const std::string& where);

// Whether `app` should claim the store because it was created without an app, for example by `ringside state
// check --write`.
[[nodiscard]] inline bool is_unclaimed(const Contents& has, const std::string& app) {
  return has.identity && has.identity->app.empty() && !app.empty();
}

// Describes the tables for `ringside state check`. `missing` is a result of missing_parts().
[[nodiscard]] Finding describe_tables(const Contents&, const std::vector<std::string>& missing);

}  // namespace ringside::store

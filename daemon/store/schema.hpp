// The tables of a store, for both engines. Private to store/. decisions/0089 and 0113 have the reasons.
//
//   ringside_state     one keys::Row for each key
//     key      text    percent-encoded where it is not plain ASCII (%XX), as in all tables
//     version  bigint  change count and random bits (keys::Version)
//     was      bigint  the version that a write has expected; see insert_state() in postgres_write.cpp
//     value    bytes   null: deleted
//     type     text    media type of the value; empty: not specified
//     expires  bigint  milliseconds since 1970 by the store's clock, as all times; 0: never
//     changed  bigint  time of the last write
//     alarm    bigint  when the app gets a request for the key; 0: never
//     slice    bigint  keys::Slice of the key, as in all tables that have a key
//     alarm_trace  bytes  the span that has set the alarm, and its attempts; null: neither
//     next_message  bigint  keys::next_due() of the key's outbox
//     streams_until bigint  keys::Streams::expires; 0: the key has none
//     value_version bigint  the `version` that has last set or deleted the value; 0: none has
//     calls    bytes   the records of recent calls (keys/calls.cpp); null: none
//     sockets  bigint  how many the key has
//   ringside_answers   one keys::StoredResponse for each request with an Idempotency-Key, and for each receipt
//   ringside_messages  one keys::Message for each row; `request` is described in messages.cpp
//   ringside_streams   one keys::Stream for each row. `version` is its id, and `producers` begins with its `seq`.
//                      `lifetime` is -1 for none. `expires` is 1 for a deleted stream that still has chunks.
//                      `forks` is written only with a new generation. `retention` is the text of a keys::Retention
//   ringside_chunks    one or several keys::Chunk for each row; `name` is the stream's id in hex
//   ringside_sockets   one keys::Socket for each row. `code` is 0 unless its close waits
//   ringside_members   one keys::Presence for each running member. It is not copied. members.cpp describes `ring`
//   ringside_store     one row: the store's random id, its format, the app that owns it, its generation, and the paused paths
//
// A file has two more (sqlite_layout.hpp).
#pragma once

#include <set>
#include <string>
#include <vector>

#include "daemon/store/store.hpp"

namespace ringside::store {

// Any change of the tables needs two new numbers. A store of another format is refused (decisions/0100).
inline constexpr int plain_format = 13;
inline constexpr int distributed_format = 14;  // each primary key includes the slice

// The generation of a store while copy() fills it for the first time, and after that has failed.
inline constexpr keys::Generation unfinished = -1;

// The row of ringside_store. Only its first three columns are the same in all formats.
struct Identity {
  std::string id;
  std::int64_t format = plain_format;
  std::string app;
  keys::Generation generation = 0;
  std::string paused{};  // as its column; only copies read it
};

// What a store has now.
struct Contents {
  std::optional<Identity> identity{};  // read it before `parts`: it is written after them
  std::set<std::string> parts{};       // names of tables and indexes
};

enum class Dialect : std::uint8_t { sqlite, postgres, cockroach };

// What a store must be like.
struct Expected {
  std::string app{};         // Options::app
  std::string id{};          // that the store had earlier in this process; empty: none
  bool is_replaced = false;  // its contents do not matter, so it may be unfinished or have lost tables
};

// Returns the statements that create what the store lacks, except the row of ringside_store. Fails if this
// ringside must not use the store. `where` describes it for messages. A store that has the row may lack only
// indexes, ringside_answer_keys with its triggers, and ringside_members, unless it is replaced.
[[nodiscard]] Answer<std::vector<std::string>> missing_parts(const Contents&, Dialect,
                                                             const std::string& where, const Expected&);

[[nodiscard]] Failure unfinished_copy(const std::string& where);
[[nodiscard]] Failure without_tables(const std::string& where);

// Whether the store is to be given to `app`: it was created without one, as by `ringside state check --write`.
[[nodiscard]] inline bool is_unclaimed(const Contents& has, const std::string& app) {
  return has.identity && has.identity->app.empty() && !app.empty();
}

// Describes the tables for `ringside state check`. `missing` is a result of missing_parts().
[[nodiscard]] Finding describe_tables(const Contents&, const std::vector<std::string>& missing);

}  // namespace ringside::store

// Creates and validates the store's tables, for both engines. Private to store/. See decisions/0089 and 0113
// for the reasons behind them.
//
// schema.cpp declares the core's tables, and each feature declares its own (part_tables.hpp). An SQLite store
// has two more (sqlite_layout.hpp).
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "daemon/store/store.hpp"

namespace ringside::store {

// The version of the table layout, which each store records in ringside_store. There is one number for
// ordinary tables and one for tables that Citus distributes, and any change to the tables needs new values
// for both. A store with any other number is refused (decisions/0100).
inline constexpr int plain_format = 23;  // raise it by two
// Each primary key also includes the slice (the key's hash range), by which Citus distributes the rows.
inline constexpr int distributed_format = plain_format + 1;

// A store's generation is normally the time of its last copy or restore. It has this value instead while
// copy() fills the store for the first time, and keeps it if the copy fails.
inline constexpr keys::Generation unfinished = -1;

// The row of ringside_store. Only its first three columns are the same in all formats.
struct Identity {
  std::string id;
  std::int64_t format = plain_format;
  std::string app;
  keys::Generation generation = 0;
  // The text columns that features have added to this row, by column name. Only copy() needs them.
  std::map<std::string_view, std::string> lists{};
};

// What currently exists in a store.
struct Contents {
  std::optional<Identity> identity{};  // read this before `objects`, as it is created after them
  std::set<std::string> objects{};     // names of tables, views and indexes
};

// What the caller requires of a store.
struct Expected {
  const Schema& schema;
  std::string app{};              // id of the app that must own the store; empty: any
  std::string id{};               // the store's id when this process last opened it; empty: not opened yet
  bool will_be_replaced = false;  // a copy will overwrite the store, so it may be unfinished or lack tables
};

// Returns the statements that create the missing tables, indexes and triggers, but not the row of
// ringside_store. Fails if this member must not use the store. `where` names the store in error messages.
//
// Once that row exists, only indexes, views, ringside_answer_keys with its triggers, and ringside_members may be
// missing, unless Expected::will_be_replaced is set.
[[nodiscard]] Answer<std::vector<std::string>> missing_objects(const Contents&, Dialect,
                                                               const std::string& where, const Expected&);

// The errors for a store that a copy is still filling, and for one that has no tables.
[[nodiscard]] Failure unfinished_copy_failure(const std::string& where);
[[nodiscard]] Failure no_tables_failure(const std::string& where);

// Whether `app` should become the store's owner, because the store has none. That happens if it was created
// without an app, for example by `ringside state check --write`.
[[nodiscard]] inline bool needs_owner_app(const Contents& has, const std::string& app) {
  return has.identity && has.identity->app.empty() && !app.empty();
}

// Describes the tables for `ringside state check`. `missing` is a result of missing_objects().
[[nodiscard]] Finding describe_tables(const Contents&, const std::vector<std::string>& missing);

}  // namespace ringside::store

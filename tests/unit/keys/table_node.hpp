// Drives a keys::Table without I/O. The test plays the requests and the store.
#pragma once

#include <array>
#include <catch2/catch.hpp>
#include <map>

#include "daemon/keys/table.hpp"
#include "daemon/ring/hash.hpp"

namespace ringside::table_node {

using namespace std::chrono_literals;
using namespace keys;

struct IdleAttachment : Attachment {};

template <class T>
Operations to_operations(std::vector<T> list) {
  Operations all;
  for (T& each : list) all.add(std::move(each));
  return all;
}

// A table, its clock, and a store that holds what it was given.
struct Node {
  explicit Node(Settings settings = {}, std::uint64_t seed = 1) : table(settings, status, seed) {}
  explicit Node(StoreStatus& shared) : status(shared), table({}, status, 2) {}

  Begun begin(std::uint64_t id, std::string_view key = "k", Access access = {}) {
    access.id = {id};
    if (access.ownership == 0) access.ownership = ownership;
    return table.begin(key, access, now, snapshot);
  }
  Committed change(std::uint64_t id, const std::string& value, std::string_view key = "k") {
    const Change change{.value = Value::make(value), .is_conditional = true};
    return table.commit(key, {id}, &change, now);
  }
  Committed unchanged(std::uint64_t id, std::string_view key = "k") {
    return table.commit(key, {id}, nullptr, now);
  }
  std::vector<Loaded> take_reads(ServerId server = 0) {
    std::vector<WantedRow> wanted;
    const std::size_t count = table.take_reads(wanted, now.steady, server);
    REQUIRE(count == wanted.size());
    std::vector<Loaded> rows;
    for (const WantedRow& each : wanted) {
      const Row& row = store[std::string(each.key)];
      rows.push_back({row, listed, each.is_cached(row)});
      if (rows.back().omits_parts) rows.back().row.parts = {};
    }
    return rows;
  }
  void read(ServerId server = 0) { table.read(take_reads(server), now, server); }
  std::vector<RepeatId> take_lookups(ServerId server = 0) {
    std::vector<WantedResponse> wanted;
    const std::size_t count = table.take_lookups(wanted, now.steady, server);
    REQUIRE(count == wanted.size());
    std::vector<RepeatId> ids;
    for (const WantedResponse& each : wanted) ids.push_back(each.id);
    return ids;
  }
  std::vector<Write> take(ServerId server = 0) {
    Batch batch = status.next_batch(now.steady, server);
    const std::size_t count = table.take_writes(batch, now.steady);
    REQUIRE(count == batch.writes.size());
    return batch.writes;
  }
  void write(const std::vector<Write>& writes, ServerId server = 0) {
    table.written(reach_store(writes), now, server);
  }
  std::vector<Written> reach_store(const std::vector<Write>& writes) {
    std::vector<Written> results;
    for (const auto& each : writes) {
      Row& row = store[std::string(each.key)];
      if (const auto found = obstacles.find(std::string(each.key)); found != obstacles.end()) {
        results.push_back({false, row, found->second, "why"});
        continue;
      }
      const bool was_missing = row.version == Version{} && each.was != Version{};
      const bool takes = row.version == each.was || was_missing;
      if (takes) row = each.row;
      results.push_back({.stored = takes, .now = takes ? Row{} : row, .was_missing = was_missing});
    }
    return results;
  }
  // A request reads the key from the store, and changes it.
  void put(std::uint64_t id, const std::string& key, const std::string& value) {
    REQUIRE(begin(id, key) == Begun::waits);
    read(server_of(key));
    REQUIRE(events() == std::to_string(id) + " runs");
    REQUIRE(change(id, value, key) == Committed::waits);
  }
  // Like put(), and the store confirms the change.
  void put_stored(std::uint64_t id, const std::string& key, const std::string& value) {
    put(id, key, value);
    write(take(server_of(key)), server_of(key));
    REQUIRE(events() == std::to_string(id) + " stored");
  }
  [[nodiscard]] ServerId server_of(std::string_view key) const {
    return status.server_of(ring::fingerprint32(key));
  }
  void move(std::string_view key, ServerId to) {
    status.map[static_cast<std::size_t>(ring::slice_of(key))] = to;
  }
  void retry() {
    REQUIRE(status.servers[0].retry_at.load() != never);
    now.steady = status.servers[0].retry_at.load();
    write(take());
  }
  void others_write(const std::string& value, const std::string& key = "k") {
    Row& row = store[key];
    row = {row.version.next(rng), Value::make(value), {}};
    row.value_version = row.version;
  }
  // What the events since the last call say, as "1 runs, 2 stored".
  std::string events() {
    std::string text;
    for (const auto& event : table.take_events()) {
      if (!text.empty()) text += ", ";
      if (const auto* runs = std::get_if<Runs>(&event)) {
        text += std::to_string(runs->id.value) + " runs";
        snapshot = runs->snapshot;
      } else if (const auto* refused = std::get_if<Refused>(&event)) {
        text += std::to_string(refused->id.value) + " refused";
      } else if (const auto* moved = std::get_if<Moved>(&event)) {
        text += std::to_string(moved->id.value) + " moved";
      } else {
        const auto& settled = std::get<Settled>(event);
        constexpr std::array results{" stored", " void", " unsure", " late", " dropped"};
        text += std::to_string(settled.id.value) + results[static_cast<std::size_t>(settled.result)];
        if (!settled.cause.empty()) text += " (" + settled.cause + ")";
      }
    }
    return text;
  }
  [[nodiscard]] std::string value() const {
    return std::string(snapshot.value ? snapshot.value->bytes() : "-");
  }
  std::string scan(Table::List list, std::size_t count) {
    std::string names;
    table.scan(list, count, [&](const Key& key) { names += key.name; });
    return names;
  }
  std::vector<std::string> in_use() {
    std::vector<std::string> names;
    table.scan(Table::List::in_use, table.size(Table::List::in_use), [&](const Key& key) {
      if (key.is_in_use()) names.push_back(key.name);
    });
    return names;
  }

  StoreStatus own_status;
  StoreStatus& status = own_status;
  Table table;
  std::map<std::string, Row> store;
  ResponseList listed;  // the ids that come with each row; nullopt: each repeatable request needs a lookup
  std::map<std::string, Obstacle> obstacles;
  Now now{Instant(1h), WallTime(1'000'000ms)};
  std::int64_t ownership = 7;
  Rng rng{9};
  StateSnapshot snapshot;
};

}  // namespace ringside::table_node

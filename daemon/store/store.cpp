#include "daemon/store/store.hpp"

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <map>
#include <random>
#include <utility>

#include "daemon/base/hex.hpp"
#include "daemon/base/text.hpp"
#include "daemon/store/engines.hpp"
#include "proto/http/message.hpp"

namespace ringside::store {

using keys::Obstacle;
using keys::Written;

std::string row_column_names(const std::string& value) {
  return "key, version, " + value +
         ", type, expires, alarm, value_version, alarm_trace, next_message, streams_until, calls, sockets";
}

keys::Row row_of(const ResultRow& row) {
  keys::Row found{.version = {row.number(1)}, .value = nullptr, .expires = row.time(4), .alarm = row.time(5)};
  if (!row.is_null(2)) found.value = keys::Value::make(row.text(2), row.text(3));
  // Another program may have inserted a value without its version.
  found.value_version = found.value && row.number(6) == 0 ? found.version : keys::Version{row.number(6)};
  if (!row.is_null(7)) found.alarm_trace = keys::Value::make(row.text(7));
  if (row.number(8) > 0) found.outbox = new keys::Outbox();
  if (row.number(9) > 0) found.streams = new keys::Streams();
  if (!row.is_null(10)) found.calls = keys::Value::make(row.text(10));
  if (row.number(11) > 0) found.sockets = new keys::SocketRegistry();
  return found;
}

KeyedSocket socket_of(const ResultRow& row) {
  keys::Socket socket{keys::parse_socket_id(row.text(2)).value_or(keys::SocketId()),
                      key_of(row.text(3)),
                      std::string(row.text(4)),
                      std::string(row.text(5)),
                      row.time(6),
                      std::string(row.text(7)),
                      row.number(8)};
  if (const auto code = static_cast<std::uint16_t>(row.number(9)); code != 0)
    socket.close = {keys::Payload::Kind::close, keys::Value::make(row.text(10)), code};
  else if (!row.text(10).empty())
    if (const auto expires = parse_integer(row.text(10))) socket.expires = WallTime(Millis(*expires));
  return {key_of(row.text(0)), std::make_shared<const keys::Socket>(std::move(socket))};
}

void add_response_id(keys::ResponseList& list, const ResultRow& row, int first, std::size_t most) {
  if (list && list->size() == most) list.reset();
  if (list)
    list->push_back({keys::parse_repeat_id(row.text(first)).value_or(keys::RepeatId{}), row.time(first + 1),
                     static_cast<std::size_t>(row.number(first + 2))});
}

void add_alarm(keys::AlarmPage& page, const ResultRow& row, int most) {
  page.alarms.push_back({key_of(row.text(1)), row.time(2)});
  if (std::ssize(page.alarms) == most)
    page.last = {static_cast<ring::Slice>(row.number(0)), page.alarms.back()};
}

Answer<std::vector<keys::Row>> SqlStore::add_parts(std::span<const std::string_view> names,
                                                   std::vector<keys::Row> rows) {
  const auto select_having = [&](auto part, const std::string& sql, const OnRow& on_row) {
    std::vector<std::string_view> wanted;
    for (std::size_t i = 0; i < rows.size(); ++i)
      if (rows[i].*part) wanted.push_back(names[i]);
    return wanted.empty() ? Answer<void>() : select_of_keys(sql, wanted, on_row);
  };
  const auto add = [&]<class Item>(auto part, const std::string& sql, auto parse, auto Item::* order,
                                   auto make) {
    std::map<std::string, std::vector<std::shared_ptr<const Item>>> found;
    auto done = select_having(part, sql, [&](const ResultRow& row) {
      auto [key, item] = parse(row);
      found[std::move(key)].push_back(std::move(item));
    });
    for (auto& [key, items] : found) std::ranges::sort(items, {}, order);
    for (std::size_t i = 0; i < rows.size(); ++i)
      if (rows[i].*part) rows[i].*part = make(found[std::string(names[i])], i);
    return done;
  };
  static const std::string
      messages =
          "SELECT " + message_column_names + " FROM ringside_messages WHERE " + is_living_sql + " AND ",
      dead_messages =
          "SELECT key, (SELECT count(*) FROM ringside_messages AS own WHERE own.key = ringside_state.key "
          "AND own.slice = ringside_state.slice AND " +
          is_dead_sql + ") FROM ringside_state WHERE ",
      streams = "SELECT " + stream_column_names + ", forks FROM ringside_streams WHERE expires <> 1 AND ",
      sockets = "SELECT " + socket_column_names + " FROM ringside_sockets WHERE ";
  std::map<std::string, std::int64_t> dead;
  auto added = select_having(&keys::Row::outbox, dead_messages,
                             [&](const ResultRow& row) { dead[key_of(row.text(0))] = row.number(1); });
  const auto make_outbox = [&](const auto& found, std::size_t i) {
    return keys::Outbox::make(found, dead[std::string(names[i])], rows[i].version);
  };
  const auto make_streams = [](const auto& found, std::size_t) { return keys::Streams::make(found); };
  const auto make_registry = [](const auto& found, std::size_t) { return keys::SocketRegistry::make(found); };
  if (added) added = add(&keys::Row::outbox, messages, message_of, &keys::Message::number, make_outbox);
  if (added) added = add(&keys::Row::streams, streams, stream_of, &keys::Stream::name, make_streams);
  if (added) added = add(&keys::Row::sockets, sockets, socket_of, &keys::Socket::id, make_registry);
  if (!added) return std::move(added).error();
  return rows;
}

// A receipt is only deleted after its message. So if we find no receipt and then find the message still
// stored, it has not been delivered yet. If the message is gone too, this is a duplicate delivery by a former
// owner of the sending key, and we make up a receipt for it.
Answer<std::vector<keys::StoredResponsePtr>> SqlStore::answers(std::span<const keys::WantedResponse> wanted,
                                                               WallTime now) {
  std::map<keys::RepeatId, keys::StoredResponsePtr> there;
  auto done = select_answers(wanted, [&there](const ResultRow& row) {
    const auto id = keys::parse_repeat_id(row.text(0)).value_or(keys::RepeatId{});
    if (there[id] && there[id]->expires > row.time(2))
      return;  // this response expired, and its id was reused
    there[id] = std::make_shared<const keys::StoredResponse>(
        keys::StoredResponse{id, std::string(row.text(1)), row.time(2)});
  });
  if (!done) return std::move(done).error();
  std::vector<keys::RepeatId> late;
  for (const auto& each : wanted)
    if (each.is_receipt && !there[each.id] && keys::is_late(each.id, now)) late.push_back(each.id);
  const auto stored = late.empty() ? std::set<keys::RepeatId>() : stored_messages(late);
  if (!stored) return stored.error();
  for (const keys::RepeatId id : late)
    if (!stored->contains(id)) there[id] = keys::receipt_of(id, now);

  std::vector<keys::StoredResponsePtr> found;
  for (const auto& each : wanted) {
    const auto& answer = there[each.id];
    found.push_back(answer && (each.is_receipt || answer->expires > now) ? answer : nullptr);
  }
  return found;
}

Written not_written(const Failure& failure) {
  return {.obstacle = failure.obstacle, .cause = failure.text};
}

Answer<std::vector<Written>> SqlStore::write_bisecting(std::span<const keys::Write> writes, WallTime now) {
  const auto is_like_first = [writes](const keys::Write& each) {
    return each.row.generation == writes.front().row.generation;
  };
  if (std::ranges::all_of(writes, is_like_first)) {
    auto all = write_together(writes, now);
    if (all || all.error().obstacle == Obstacle::none) return all;
    if (writes.size() == 1) return std::vector{not_written(all.error())};
  }
  auto first = write_bisecting(writes.first(writes.size() / 2), now);
  if (!first) return first;
  auto second = write_bisecting(writes.subspan(writes.size() / 2), now);
  if (!second) return second;
  std::ranges::move(*second, std::back_inserter(*first));
  return first;
}

Answer<std::vector<Written>> SqlStore::read_unwritten(std::span<const std::string_view> keys) {
  auto rows = read(keys);
  if (!rows) return std::move(rows).error();
  std::vector<Written> results;
  for (keys::Row& row : *rows) results.push_back({.now = std::move(row)});
  return results;
}

Answer<std::vector<Written>> SqlStore::write(std::span<const keys::Write> writes, WallTime now) {
  if (auto ready = before_write(); !ready) return std::move(ready).error();
  auto results = write_bisecting(writes, now);
  if (!results) return results;
  std::vector<std::string_view> unwritten;
  for (std::size_t i = 0; i < writes.size(); ++i)
    if (!(*results)[i].stored) unwritten.push_back(writes[i].key);
  if (unwritten.empty()) return results;
  auto rows = read_unwritten(unwritten);
  if (!rows) return std::move(rows).error();
  auto row = rows->begin();
  for (std::size_t i = 0; i < writes.size(); ++i) {
    Written& result = (*results)[i];
    if (result.stored) continue;
    result.now = std::move(row->now);
    result.was_missing = row++->was_missing;
    // If the row wasn't written although it has the expected version, a trigger skipped it. Report it as
    // rejected, or the write would be retried forever.
    if (result.obstacle == Obstacle::none && result.now.version == writes[i].was &&
        result.now.generation == writes[i].row.generation) {
      result.obstacle = Obstacle::rejected;
      result.cause =
          "the database has skipped the row without an error; check the triggers of ringside_state";
    }
  }
  return results;
}

std::string key_text(std::string_view key) {
  std::string text;
  http::encode_value(key, text);
  return text;
}

std::string key_of(std::string_view text) {
  return http::percent_decode(text).value_or(std::string(text));  // another program may write invalid escapes
}

std::string new_id() {
  std::random_device device;
  // A separate statement, because the evaluation order within an expression is unspecified.
  const std::uint64_t high = device();
  return hex((high << 32) | device(), 16);
}

std::optional<std::string> path_of(const Options& options) {
  std::string_view where = options.where;
  if (!take_prefix(where, "file:")) return std::nullopt;
  std::error_code error;  // if the working directory is gone, opening the file reports that
  const std::string whole = std::filesystem::absolute(where, error);
  return error ? "./" + std::string(where) : whole;
}

Connector connector(const Options& options) {
  const auto path = path_of(options);
  return path ? file_connector(*path, options) : postgres_connector(options);
}

Answer<std::unique_ptr<Store>> open(const Options& options) {
  return connector(options)(0);
}

std::vector<Finding> check(const Options& options) {
  const auto path = path_of(options);
  return path ? check_file(*path) : check_postgres(options);
}

}  // namespace ringside::store

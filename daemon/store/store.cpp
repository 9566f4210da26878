#include "daemon/store/store.hpp"

#include <algorithm>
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

keys::Row row_of(const ResultRow& row) {
  keys::Row found{.version = {row.number(1)}, .value = nullptr, .expires = row.time(4), .alarm = row.time(5)};
  if (!row.is_null(2)) found.value = keys::Value::make(row.text(2), row.text(3));
  // Another program may have inserted a value without its version.
  found.value_version = found.value && row.number(6) == 0 ? found.version : keys::Version{row.number(6)};
  return found;
}

keys::Row whole_row_of(const ResultRow& row) {
  keys::Row found = row_of(row);
  if (!row.is_null(7)) found.alarm_trace = keys::Value::make(row.text(7));
  if (row.number(8) > 0) found.outbox = new keys::Outbox();
  if (row.number(9) > 0) found.streams = new keys::Streams();
  if (!row.is_null(10)) found.calls = keys::Value::make(row.text(10));
  return found;
}

KeyedMessage message_of(const ResultRow& row) {
  std::string_view rest = row.text(11);
  const auto flags = take_until(rest, '\n'), target = take_until(rest, '\n'), type = take_until(rest, '\n'),
             trace = take_until(rest, '\n');
  keys::Message message{.id = keys::parse_repeat_id(row.text(3)).value_or(keys::RepeatId{0, 1}),
                        .receiver = key_of(row.text(5)),
                        .name = key_of(row.text(4)),
                        .target = std::string(target),
                        .body = keys::Value::make(rest, type),
                        .trace = std::string(trace),
                        .has_sender = flags.find('s') != flags.npos,
                        .keeps_order = flags.find('o') != flags.npos,
                        .every = Millis(row.number(7)),
                        .due = row.time(6),
                        .failures = row.number(8),
                        .failing_since = row.time(9),
                        .cause = key_of(row.text(10)),
                        .number = row.number(2)};
  return {key_of(row.text(0)), std::make_shared<const keys::Message>(std::move(message))};
}

void MessageRows::add(const keys::Write& write) {
  const auto keep = [this](std::string text) {
    return std::string_view(texts_.emplace_back(std::move(text)));
  };
  for (const auto& message : keys::only_in(write.had, write.row.outbox)) removed.push_back(message->id);
  for (const auto& each : keys::only_in(write.row.outbox, write.had)) {
    std::string request = std::string(each->has_sender ? "s" : "") + (each->keeps_order ? "o" : "");
    for (const auto line : {std::string_view(each->target), each->body->type(), std::string_view(each->trace),
                            each->body->bytes()})
      request.append("\n").append(line);
    cells.insert(cells.end(),
                 {keep(key_text(write.key)), slices.emplace_back(keys::slice_of(write.key)), each->number,
                  keep(to_string(each->id)), keep(key_text(each->name)), keep(key_text(each->receiver)),
                  millis(each->due), each->every.count(), each->failures, millis(each->failing_since),
                  keep(key_text(each->cause)), Bytes{keep(std::move(request))}});
  }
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
    page.last = {static_cast<keys::Slice>(row.number(0)), page.alarms.back()};
}

std::array<Parameter, columns> columns_of(const keys::Write& write, std::string_view encoded_key,
                                          WallTime now) {
  const keys::Row& row = write.row;
  const Bytes value = row.value ? Bytes{row.value->bytes()} : Bytes{};
  const std::string_view type = row.value ? std::string_view(row.value->type()) : "";
  // A row without a value lasts as long as its other parts, or each sweep would read it in vain.
  const WallTime streams_until = row.streams ? row.streams->expires : WallTime{};
  const WallTime expires = row.value    ? row.expires
                           : row.outbox ? WallTime{}
                                        : std::max(row.expires, streams_until);
  return {encoded_key,
          row.version.number,
          write.was.number,
          value,
          type,
          expiry_of(expires),
          millis(now),
          millis(row.alarm),
          keys::slice_of(write.key),
          row.alarm_trace ? Bytes{row.alarm_trace->bytes()} : Bytes{},
          millis(keys::next_due(row.outbox)),
          millis(streams_until),
          row.value_version.number,
          row.calls ? Bytes{row.calls->bytes()} : Bytes{}};
}

Answer<std::vector<keys::Row>> SqlStore::add_parts(std::span<const std::string_view> names,
                                                   std::vector<keys::Row> rows) {
  const auto add = [&]<class Item>(auto part, const std::string& sql, auto parse, auto Item::* order,
                                   auto make) {
    std::vector<std::string_view> wanted;
    for (std::size_t i = 0; i < rows.size(); ++i)
      if (rows[i].*part) wanted.push_back(names[i]);
    if (wanted.empty()) return Answer<void>();
    std::map<std::string, std::vector<std::shared_ptr<const Item>>> found;
    auto done = select_of_keys(sql, wanted, [&](const ResultRow& row) {
      auto [key, item] = parse(row);
      found[std::move(key)].push_back(std::move(item));
    });
    for (auto& [key, items] : found) std::ranges::sort(items, {}, order);
    for (std::size_t i = 0; i < rows.size(); ++i)
      if (rows[i].*part) rows[i].*part = make(found[std::string(names[i])]);
    return done;
  };
  static const std::string messages = "SELECT " + message_column_names + " FROM ringside_messages WHERE ",
                           streams = "SELECT " + stream_column_names +
                                     ", forks FROM ringside_streams WHERE expires <> 1 AND ";
  auto added = add(&keys::Row::outbox, messages, message_of, &keys::Message::number, keys::Outbox::make);
  if (added) added = add(&keys::Row::streams, streams, stream_of, &keys::Stream::name, keys::Streams::make);
  if (!added) return std::move(added).error();
  return rows;
}

// A receipt is deleted only after its message. So if there is no receipt, and afterwards the message is still there,
// it has not been delivered. If it is gone, a former owner of its key delivers it once more.
Answer<std::vector<keys::StoredResponsePtr>> SqlStore::answers(std::span<const keys::WantedResponse> wanted,
                                                               WallTime now) {
  std::map<keys::RepeatId, keys::StoredResponsePtr> there;
  auto done = select_answers(wanted, [&there](const ResultRow& row) {
    const auto id = keys::parse_repeat_id(row.text(0)).value_or(keys::RepeatId{});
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

Answer<std::vector<Listed>> SqlStore::list(std::string_view prefix, std::string_view after, int most,
                                           WallTime now) {
  const std::string sql = "SELECT " + row_column_names + R"(, changed FROM ringside_state
         WHERE key >= $1 AND key <> $2 AND key < $3 AND type <> $4
           AND (alarm > 0 OR (value IS NOT NULL AND (expires = 0 OR expires > $5)) OR next_message > 0 OR streams_until > 0)
         ORDER BY key LIMIT $6)";
  const std::string begin = key_text(prefix), last = key_text(after);
  const std::string from = std::max(begin, last);  // SQLite uses only one lower bound to search an index
  std::vector<Listed> found;
  auto done =
      select(sql, {from, last, begin + "\x7f", keys::own_type, millis(now), most}, [&](const ResultRow& row) {
        found.push_back({key_of(row.text(0)), row_of(row), row.time(row_columns)});
      });
  if (!done) return std::move(done).error();
  return found;
}

// In PostgreSQL this column has the collation of the database. There a prefix sorts before the keys that begin with
// it, but other keys may be between them. A filter for a rare prefix would read the whole index in one statement.
Answer<std::vector<std::string>> SqlStore::list_answered(std::string_view first, std::string_view after,
                                                         int most) {
  constexpr const char* sql =
      "SELECT DISTINCT key FROM ringside_answers WHERE key >= $1 AND key <> $2 AND answer <> $3 ORDER BY key "
      "LIMIT $4";
  std::vector<std::string> found;
  auto done = select(
      sql, {key_text(after.empty() ? first : after), key_text(after), Bytes{keys::erased_response}, most},
      [&](const ResultRow& row) { found.push_back(key_of(row.text(0))); });
  if (!done) return std::move(done).error();
  return found;
}

// The order of the conditions matters: SQLite 3.40 seeks to the first of two lower bounds and only filters by
// the other. With `alarm > 0` first, each page would read the index from its start.
Answer<std::vector<keys::Alarm>> SqlStore::alarms(const keys::Alarm& after, WallTime until, int most) {
  constexpr const char* sql =
      R"(SELECT key, alarm FROM ringside_state
         WHERE (alarm, key) > ($1, $2) AND alarm > 0 AND alarm < $3 ORDER BY alarm, key LIMIT $4)";
  std::vector<keys::Alarm> found;
  auto done = select(sql, {millis(after.due), key_text(after.key), millis(until), most},
                     [&](const ResultRow& row) { found.push_back({key_of(row.text(0)), row.time(1)}); });
  if (!done) return std::move(done).error();
  return found;
}

// The beginning of `request` has its four lines.
Answer<std::vector<KeyedMessage>> SqlStore::list_messages(std::string_view key, std::int64_t number,
                                                          bool only_failing, int most) {
  const std::string sql =
      "SELECT key, slice, number, id, name, receiver, due, every, failures, failing_since, cause, "
      "substr(request, 1, 4096) FROM ringside_messages WHERE key >= $1 AND (key > $1 OR number > $2) " +
      std::string(only_failing ? "AND failures > 0 " : "") + "ORDER BY key, slice, number LIMIT $3";
  std::vector<KeyedMessage> found;
  auto done = select(sql, {key_text(key), number, most},
                     [&](const ResultRow& row) { found.push_back(message_of(row)); });
  if (!done) return std::move(done).error();
  return found;
}

Written not_written(const Failure& failure) {
  return {.obstacle = failure.obstacle, .cause = failure.text};
}

Answer<std::vector<Written>> SqlStore::write_apart(std::span<const keys::Write> writes, WallTime now) {
  const auto is_like_first = [writes](const keys::Write& each) {
    return each.row.generation == writes.front().row.generation;
  };
  if (std::ranges::all_of(writes, is_like_first)) {
    auto all = write_together(writes, now);
    if (all || all.error().obstacle == Obstacle::none) return all;
    if (writes.size() == 1) return std::vector{not_written(all.error())};
  }
  auto first = write_apart(writes.first(writes.size() / 2), now);
  if (!first) return first;
  auto second = write_apart(writes.subspan(writes.size() / 2), now);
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
  auto results = write_apart(writes, now);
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
    // An unwritten row with the expected version was skipped by a trigger. Reject it, or retries never end.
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
  const std::uint64_t high = device();  // the order of two draws in one expression depends on the compiler
  return hex((high << 32) | device(), 16);
}

std::optional<std::string> path_of(const Options& options) {
  std::string_view where = options.where;
  return take_prefix(where, "file:") ? std::optional(std::string(where)) : std::nullopt;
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

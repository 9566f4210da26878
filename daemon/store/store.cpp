// The operations that the SQLite and PostgreSQL engines have in common. A delivery is a request that one key
// has stored for another, and retries until it succeeds. Its receipt is an empty stored response with the
// delivery's id, which stops the receiver from running it twice.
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

FoundRow row_of(const Schema& schema, const ResultRow& row) {
  namespace at = state_column;
  FoundRow found{{.version = {row.number(at::version)},
                  .value = nullptr,
                  .expires = row.time(at::expires),
                  .alarm = row.time(at::alarm),
                  .value_version = {row.number(at::value_version)}}};
  keys::Row& key_row = found.row;
  if (!row.is_null(at::value)) key_row.value = keys::Value::make(row.text(at::value), row.text(at::type));
  // Another program may have inserted a value without its version.
  if (key_row.value && key_row.value_version == keys::Version()) key_row.value_version = key_row.version;
  if (!row.is_null(at::alarm_trace)) key_row.alarm_trace = keys::Value::make(row.text(at::alarm_trace));
  if (!row.is_null(at::calls)) key_row.calls = keys::Value::make(row.text(at::calls));
  for (std::size_t i = 0; i < schema.parts.size(); ++i)
    if (const std::int64_t summary = row.number(at::first_summary + static_cast<int>(i)); summary > 0) {
      found.summaries.resize(schema.parts.size());
      found.summaries[i] = summary;
    }
  return found;
}

std::vector<std::string_view> wanted_keys(std::span<const keys::WantedRow> wanted) {
  std::vector<std::string_view> names(wanted.size());
  std::ranges::transform(wanted, names.begin(), &keys::WantedRow::key);
  return names;
}

void add_response_id(keys::ResponseList& list, const ResultRow& row, int first, std::size_t most) {
  if (list && list->size() == most) list.reset();
  if (list)
    list->push_back({keys::parse_repeat_id(row.text(first)).value_or(keys::RepeatId{}), row.time(first + 1),
                     static_cast<std::size_t>(row.number(first + 2))});
}

void add_alarm(keys::AlarmPage& page, const ResultRow& row, int most) {
  page.alarms.push_back({key_of(row.text(1)), row.time(2), key_of(row.text(3))});
  if (std::ssize(page.alarms) == most)
    page.last = {static_cast<ring::Slice>(row.number(0)), page.alarms.back()};
}

Answer<std::vector<keys::Row>> SqlStore::load_parts(std::span<const std::string_view> names,
                                                    std::vector<FoundRow> found) {
  for (std::size_t feature = 0; feature < schema_.parts.size(); ++feature) {
    WantedParts wanted;
    std::vector<keys::Row*> owners;
    for (std::size_t i = 0; i < found.size(); ++i) {
      if (found[i].summaries.empty() || found[i].summaries[feature] == 0) continue;
      wanted.keys.push_back(names[i]);
      wanted.versions.push_back(found[i].row.version);
      wanted.summaries.push_back(found[i].summaries[feature]);
      owners.push_back(&found[i].row);
    }
    if (owners.empty()) continue;
    const PartTables& tables = *schema_.parts[feature];
    auto parts = tables.load(*this, wanted);
    if (!parts) return std::move(parts).error();
    for (std::size_t i = 0; i < owners.size(); ++i) owners[i]->parts.set(tables.part, std::move((*parts)[i]));
  }
  std::vector<keys::Row> rows;
  rows.reserve(found.size());
  for (FoundRow& each : found) rows.push_back(std::move(each.row));
  return rows;
}

Answer<std::vector<keys::Loaded>> SqlStore::load_uncached_parts(std::span<const keys::WantedRow> wanted,
                                                                std::vector<FoundRow> found) {
  std::vector<keys::Loaded> loaded(found.size());
  for (std::size_t i = 0; i < found.size(); ++i) {
    loaded[i].omits_parts = wanted[i].is_cached(found[i].row);
    if (loaded[i].omits_parts) found[i].summaries.clear();
  }
  auto rows = load_parts(wanted_keys(wanted), std::move(found));
  if (!rows) return std::move(rows).error();
  for (std::size_t i = 0; i < loaded.size(); ++i) loaded[i].row = std::move((*rows)[i]);
  return loaded;
}

Answer<std::set<keys::RepeatId>> SqlStore::undelivered(std::span<const keys::RepeatId> ids) {
  std::set<keys::RepeatId> all;
  if (ids.empty()) return all;
  for (const PartTables* tables : schema_.parts) {
    auto of_feature = tables->undelivered(*this, ids);
    if (!of_feature) return of_feature;
    all.merge(*of_feature);
  }
  return all;
}

// A receipt is only deleted after its sender has dropped the delivery. So if we find no receipt and then find
// that the sender still has it, it has not taken effect yet. If it is gone too, this is a duplicate delivery
// by a former owner of the sending key, and we make up a receipt for it.
Answer<std::vector<keys::StoredResponsePtr>> SqlStore::answers(std::span<const keys::WantedResponse> wanted,
                                                               WallTime now) {
  std::map<keys::RepeatId, keys::StoredResponsePtr> responses_by_id;
  auto done = select_answers(wanted, [&responses_by_id](const ResultRow& row) {
    const auto id = keys::parse_repeat_id(row.text(0)).value_or(keys::RepeatId{});
    if (responses_by_id[id] && responses_by_id[id]->expires > row.time(2))
      return;  // this response expired, and its id was reused
    responses_by_id[id] = std::make_shared<const keys::StoredResponse>(
        keys::StoredResponse{id, std::string(row.text(1)), row.time(2)});
  });
  if (!done) return std::move(done).error();
  std::vector<keys::RepeatId> late_receipts;
  for (const auto& each : wanted)
    if (each.is_receipt && !responses_by_id[each.id] && keys::is_late(each.id, now))
      late_receipts.push_back(each.id);
  const auto stored = undelivered(late_receipts);
  if (!stored) return stored.error();
  for (const keys::RepeatId id : late_receipts)
    if (!stored->contains(id)) responses_by_id[id] = keys::receipt_of(id, now);

  std::vector<keys::StoredResponsePtr> found;
  for (const auto& each : wanted) {
    const auto& answer = responses_by_id[each.id];
    found.push_back(answer && (each.is_receipt || answer->expires > now) ? answer : nullptr);
  }
  return found;
}

Written unwritten_result(const Failure& failure) {
  return {.obstacle = failure.obstacle, .cause = failure.text};
}

Answer<std::vector<Written>> SqlStore::write_bisecting(std::span<const keys::Write> writes, WallTime now) {
  const auto has_first_generation = [writes](const keys::Write& each) {
    return each.row.generation == writes.front().row.generation;
  };
  if (std::ranges::all_of(writes, has_first_generation)) {
    auto all = write_in_one_transaction(writes, now);
    if (all || all.error().obstacle == Obstacle::none) return all;
    if (writes.size() == 1) return std::vector{unwritten_result(all.error())};
  }
  auto first = write_bisecting(writes.first(writes.size() / 2), now);
  if (!first) return first;
  auto second = write_bisecting(writes.subspan(writes.size() / 2), now);
  if (!second) return second;
  std::ranges::move(*second, std::back_inserter(*first));
  return first;
}

Answer<std::vector<Written>> SqlStore::read_unwritten_rows(std::span<const std::string_view> keys) {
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
  auto rows = read_unwritten_rows(unwritten);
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
  return path ? check_file(*path, *options.schema) : check_postgres(options);
}

}  // namespace ringside::store

// Turns a batch of writes into table rows, for both engines. A part is the data that one feature keeps for a
// key, in the feature's own tables.
#include "daemon/store/writes.hpp"

#include <algorithm>

#include "daemon/base/assert.hpp"

namespace ringside::store {
namespace {

Bytes bytes_or_null(const keys::ValuePtr& value) {
  return value ? Bytes{value->bytes()} : Bytes{};
}

// The time before which a sweep needn't look at a row that has this part.
WallTime end_of_part(const Summary& summary, std::int64_t number, WallTime now) {
  if (summary.lasts == Summary::Lasts::until_zero) return WallTime::max();
  if (summary.lasts == Summary::Lasts::until_time) return WallTime(Millis(number));
  return std::chrono::ceil<std::chrono::hours>(now);  // rounded, so that most writes leave the index alone
}

}  // namespace

void add_state_cells(const Schema& schema, const keys::Write& write, std::string_view encoded_key,
                     WallTime now, std::vector<Parameter>& cells) {
  const keys::Row& row = write.row;
  const std::size_t first = cells.size();
  cells.insert(
      cells.end(),
      {encoded_key, ring::slice_of(write.key), row.version.number, write.was.number, bytes_or_null(row.value),
       row.value ? row.value->type() : "", expiry_of(row.expires), millis(now), millis(row.alarm),
       bytes_or_null(row.alarm_trace), row.value_version.number, bytes_or_null(row.calls)});
  WallTime needed_until = row.expires;
  for (const PartTables* tables : schema.parts) {
    const keys::Part* const part = row.parts.find(tables->part);
    const std::int64_t summary = part != nullptr ? tables->summarise(*part) : 0;
    RINGSIDE_ASSERT(summary >= 0);
    cells.emplace_back(summary);
    if (summary > 0) needed_until = std::max(needed_until, end_of_part(tables->summary, summary, now));
  }
  // A row without a value must not expire before the key's parts do. Otherwise every sweep would read the row
  // without being able to delete it.
  if (!row.value) cells[first + state_column::expires] = expiry_of(needed_until);
}

bool keeps_value(const keys::Write& write) {
  return write.row.value && write.row.value_version != keys::Version{} &&
         write.row.value_version <= write.was;
}

bool changes_other_tables(const keys::Write& write) {
  return write.erases || !write.answers.empty() || write.had != write.row.parts;
}

PartRows::PartRows(const Schema& schema) : schema_(schema) {
  tables.reserve(schema.tables.size());
  for (const TableSchema* each : schema.tables)
    if (each != &schema.state) tables.push_back({*each});
}

void PartRows::add(const keys::Write& write) {
  if (!changes_other_tables(write)) return;
  key_ = keep(key_text(write.key));
  slice_ = ring::slice_of(write.key);
  for (const auto& each : write.answers)
    insert(schema_.answers, {keep(to_string(each->id)), Bytes{each->response}, millis(each->expires)});
  for (const PartTables* feature : schema_.parts) {
    if (write.erases && !feature->has_own_erasure) {
      // This also deletes any rows that the key's part doesn't know about. Whatever the key has now is new.
      for (const TableSchema* each : feature->tables) run(each->erase);
      keys::Write without_old_part = write;
      without_old_part.had.set(feature->part, nullptr);
      feature->write(without_old_part, *this);
    } else if (write.erases || write.had.find(feature->part) != write.row.parts.find(feature->part)) {
      feature->write(write, *this);
    }
  }
}

void PartRows::insert(const TableSchema& table, std::initializer_list<Parameter> cells) {
  RINGSIDE_ASSERT(cells.size() + 2 == table.insert.width);
  std::vector<Parameter>& all = changes_of(table).cells;
  all.insert(all.end(), {key_, slice_});
  all.insert(all.end(), cells);
}

void PartRows::remove_by_id(const TableSchema& table, keys::RepeatId id) {
  changes_of(table).removed_ids.push_back(id);
}

void PartRows::run(const std::string& sql, std::initializer_list<Parameter> further_parameters) {
  statements.push_back({sql, {key_, slice_}});
  std::vector<Parameter>& parameters = statements.back().parameters;
  parameters.insert(parameters.end(), further_parameters);
}

TableChanges& PartRows::changes_of(const TableSchema& table) {
  const auto found = std::ranges::find(tables, &table, [](const TableChanges& each) { return &each.table; });
  RINGSIDE_ASSERT(found != tables.end());
  return *found;
}

}  // namespace ringside::store

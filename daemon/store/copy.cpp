// Backup and restore (decisions/0099). Rows are copied table by table in their stored form, without decoding
// them into keys, so no information can be lost in a conversion.
//
// A store's generation changes whenever it is copied or restored, so that writes based on older rows are
// refused. A delivery is a request that one key has stored for another, and retries until it succeeds. Its
// receipt is an empty stored response with the delivery's id, which stops the receiver from running it twice.
#include <algorithm>

#include "daemon/base/joined.hpp"
#include "daemon/base/text.hpp"
#include "daemon/store/tables.hpp"

namespace ringside::store {
namespace {

constexpr std::size_t copied_rows_at_once = 2000, copied_bytes_at_once = 1 << 20;

// Selects the keys that belong to the app. ringside's internal rows describe the apps that are running now,
// so they are neither copied nor replaced.
const std::string keys_of_apps = "ringside_state WHERE type <> '" + std::string(keys::own_type) + "'";

// Buffers rows of one table for insertion into the target.
class RowBatch final : public CopiedRow {
 public:
  RowBatch(const Schema& schema, const TableSchema& table, const Tables& from) : columns_(table.columns) {
    std::vector<std::string> selected;
    for (const Column& each : columns_) selected.emplace_back(each.name);
    if (&table == &schema.state) {
      selected[state_column::value] = from.value;
      std::ranges::transform(schema.parts, selected.begin() + state_column::first_summary,
                             [](const PartTables* each) { return each->summary_sql(); });
    }
    query_ = "SELECT " + joined(selected, ", ") + " FROM " + std::string(table.name);
    insert_target_ = std::string(table.name) + " (" + table.column_names + ")";
  }

  [[nodiscard]] const std::string& query() const { return query_; }

  // Adds a row of query().
  void add(const ResultRow& row) {
    for (int at = 0; std::cmp_less(at, columns_.size()); ++at) {
      const Column::Type type = columns_[static_cast<std::size_t>(at)].type;
      if (type == Column::Type::number)
        cells_.emplace_back(row.number(at));
      else if (type != Column::Type::bytes)
        cells_.emplace_back(keep_copy(row.text(at)));
      else
        cells_.emplace_back(row.is_null(at) ? Bytes{} : Bytes{keep_copy(row.text(at))});
    }
  }

  // --- access to the row added last
  std::int64_t number(std::string_view name) override { return std::get<std::int64_t>(cell(name)); }
  std::string_view text(std::string_view name) override { return std::get<std::string_view>(cell(name)); }
  std::string_view& bytes(std::string_view name) override { return std::get<Bytes>(cell(name)).view; }
  void drop_last_row() { cells_.resize(cells_.size() - columns_.size()); }

  [[nodiscard]] bool is_full() const {
    return bytes_ >= copied_bytes_at_once || cells_.size() >= copied_rows_at_once * columns_.size();
  }
  Answer<void> flush(Tables& to, Copied& totals) {
    auto done = cells_.empty() ? Answer<void>() : to.insert(insert_target_, cells_, columns_.size());
    totals.rows += cells_.size() / columns_.size();
    totals.bytes += std::exchange(bytes_, 0);
    cells_.clear();
    owned_texts_.clear();
    return done;
  }

 private:
  Parameter& cell(std::string_view name) {
    return *(cells_.end() - (columns_.end() - std::ranges::find(columns_, name, &Column::name)));
  }
  std::string_view keep_copy(std::string_view text) {
    bytes_ += text.size();
    return owned_texts_.emplace_back(text);
  }

  const std::vector<Column>& columns_;
  std::string query_, insert_target_;
  std::vector<Parameter> cells_;
  std::deque<std::string> owned_texts_;
  std::size_t bytes_ = 0;
};

// Decides which rows of the core's tables are copied. Backups are kept for a long time, so they must not
// contain anything that was deleted or erased, and is only waiting for the background cleanup.
bool is_live(const Schema& schema, const TableSchema& table, CopiedRow& row, std::int64_t now) {
  const std::int64_t expires = row.number("expires");
  // Keep receipts even if they have expired, because a receipt is valid for as long as its sender has the
  // delivery.
  if (&table == &schema.answers) return expires > now || row.bytes("answer") == keys::erased_response;

  if (row.text("type") == keys::own_type) return false;
  if (expires != 0 && expires <= now) row.bytes("value") = {};
  return row.bytes("value").data() != nullptr || row.number("alarm") > 0 ||
         std::ranges::any_of(schema.parts, [&](const PartTables* each) {
           return row.number(each->summary.column) >
                  (each->summary.lasts == Summary::Lasts::until_time ? now : 0);
         });
}

Answer<void> run_each(Tables& tables, const std::vector<std::string>& statements) {
  for (const std::string& sql : statements)
    if (auto done = tables.run(sql); !done) return done;
  return {};
}

Answer<std::unique_ptr<Tables>> open_tables(const Options& options, Tables::Use use) {
  const auto path = path_of(options);
  auto tables = path ? file_tables(*path, *options.schema, use) : postgres_tables(options, use);
  if (tables && use != Tables::Use::replace && !(*tables)->has.identity)
    return no_tables_failure((*tables)->where);
  if (!tables || !(*tables)->has.identity) return tables;
  for (const PartTables* each : options.schema->parts) {
    const std::string_view column = each->store_column;
    if (column.empty()) continue;
    auto done =
        (*tables)->run("SELECT " + std::string(column) + " FROM ringside_store", [&](const ResultRow& row) {
          (*tables)->has.identity->lists[column] = row.text(0);
          return Answer<void>();
        });
    if (!done) return std::move(done).error();
  }
  return tables;
}

Answer<void> write_identity(Tables& to, const Identity& identity) {
  std::string into = "ringside_store (id, format, app, generation";
  std::vector<Parameter> cells{identity.id, identity.format, identity.app, identity.generation};
  for (const auto& [column, text] : identity.lists) {
    into.append(", ").append(column);
    cells.emplace_back(text);
  }
  const auto done = to.run("DELETE FROM ringside_store");
  return done ? to.insert(into + ")", cells, cells.size()) : done;
}

// Validates the target and creates its missing tables. A target without keys has no earlier contents to fall
// back on if the copy fails, so it is marked as unfinished.
Answer<void> prepare_target(const Schema& schema, const Tables& from, Tables& to, Identity target_identity,
                            bool replaces) {
  const std::string& app = from.has.identity->app;
  if (!app.empty() && !target_identity.app.empty() && app != target_identity.app)
    return Failure{from.where + " has the state of the app " + quote(app) + ", and " + to.where +
                   " belongs to the app " + quote(target_identity.app) +
                   "; nothing was copied. Use a store of " + quote(app) + ", or a new one"};
  if (auto done = run_each(to, to.missing); !done) return done;
  bool has_keys = false;
  const auto look_in = [&](const std::string& rows) {
    return to.run("SELECT 1 FROM " + rows + " LIMIT 1", [&](const ResultRow&) {
      has_keys = true;
      return Answer<void>();
    });
  };
  auto done = look_in(keys_of_apps);
  for (const TableSchema* each : schema.tables)
    if (done && each->is_written_by_apps) done = look_in(std::string(each->name));
  if (done && has_keys && !replaces)
    return Failure{to.where + " already has state, so nothing was copied; use --replace to overwrite it"};
  if (done && has_keys && app != target_identity.app)
    return Failure{(app.empty() ? to.where : from.where) + " has the state of the app " +
                   quote(app + target_identity.app) + ", and " + (app.empty() ? from.where : to.where) +
                   " that of an app without app.id; nothing was copied. "
                   "If they are the same app, copy into a new store and set state.store to it"};
  target_identity.generation = unfinished;
  if (done && !has_keys) done = write_identity(to, target_identity);
  return done ? to.commit_and_continue() : done;
}

Answer<Copied> copy_rows(const Schema& schema, Tables& from, Tables& to,
                         const std::function<void(const Copied&)>& on_progress) {
  Copied totals;
  Answer<void> done;
  const auto copy_table = [&](const TableSchema& table, const PartTables::CopyFilter& should_copy) {
    const bool is_state = &table == &schema.state;
    RowBatch batch(schema, table, from);
    if (done)
      done = from.run(batch.query(), [&](const ResultRow& row) {
        batch.add(row);
        if (!should_copy(table, batch))
          batch.drop_last_row();
        else if (is_state)
          ++totals.keys;
        if (!batch.is_full()) return Answer<void>();
        auto flushed = batch.flush(to, totals);
        if (flushed) on_progress(totals);
        return flushed;
      });
    if (done) done = batch.flush(to, totals);
  };

  for (const TableSchema* table : {&schema.state, &schema.answers})
    copy_table(*table, [&](const TableSchema& of, CopiedRow& row) {
      return is_live(schema, of, row, millis(from.now));
    });
  for (const PartTables* feature : schema.parts) {
    const PartTables::CopyFilter should_copy = feature->copy_filter(from.now);
    for (const TableSchema* table : feature->tables) copy_table(*table, should_copy);
  }
  if (done) done = from.commit();
  if (!done) return std::move(done).error();
  return totals;
}

// Gives the store a generation later than that of `identity`, and commits.
Answer<void> commit_generation(const Schema& schema, Tables& tables, Identity identity, WallTime now) {
  identity.generation = std::max(millis(now), identity.generation + 1);
  Answer<void> done;
  for (const PartTables* each : schema.parts)
    if (const std::string sql = each->on_new_generation(identity.generation); done && !sql.empty())
      done = tables.run(sql);
  if (done) done = write_identity(tables, identity);
  if (done) done = tables.announce(identity.generation);
  return done ? tables.commit() : done;
}

}  // namespace

Answer<Copied> copy(const Options& from, const Options& to, bool replaces,
                    const std::function<void(const Copied&)>& on_progress) {
  const auto source = open_tables(from, Tables::Use::read);
  if (!source) return source.error();
  const auto target = open_tables(to, Tables::Use::replace);
  if (!target) return target.error();
  Identity identity = (*target)->has.identity.value_or(Identity{new_id(), plain_format, {}});
  const Schema& schema = *to.schema;
  if (auto ready = prepare_target(schema, **source, **target, identity, replaces); !ready)
    return std::move(ready).error();

  for (const TableSchema* each : schema.tables) {
    if (each->is_written_by_apps && !replaces) continue;  // an app may have committed a row since the check
    if (auto emptied =
            (*target)->run("DELETE FROM " + (each == &schema.state ? keys_of_apps : std::string(each->name)));
        !emptied)
      return std::move(emptied).error();
  }
  const auto copied = copy_rows(schema, **source, **target, on_progress);
  if (!copied) return copied;
  if (auto advanced = (*target)->advance_sequences(); !advanced) return std::move(advanced).error();
  const Identity& original = *(*source)->has.identity;
  if (identity.app.empty()) identity.app = original.app;
  for (const auto& [column, text] : original.lists) identity.lists[column] += text;
  identity.generation = std::max(identity.generation, original.generation);
  const auto done = commit_generation(schema, **target, identity, (*source)->now);
  return done ? copied : done.error();
}

Answer<void> renew(const Options& options) {
  const auto tables = open_tables(options, Tables::Use::change);
  if (!tables) return tables.error();
  if (auto done = run_each(**tables, (*tables)->missing); !done) return done;
  return commit_generation(*options.schema, **tables, *(*tables)->has.identity, (*tables)->now);
}

}  // namespace ringside::store

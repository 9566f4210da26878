#include "daemon/enqueue/tables.hpp"

#include <algorithm>

#include "daemon/enqueue/function.hpp"
#include "daemon/enqueue/limits.hpp"

namespace ringside::enqueue {
namespace {

using Type = store::Column::Type;

// One EnqueuedJob per row. Only ringside_send() inserts rows, but a file store has the table too, because it may be a
// copy of a PostgreSQL store.
const store::TableSchema enqueued_table({
    .name = "ringside_enqueued",
    .columns =
        {{"number", Type::number}, {"sent_at", Type::number}, {"effect", Type::bytes}, {"body", Type::bytes}},
    .primary_key = {"key", "slice", "number"},
    .is_written_by_apps = true,
});

class EnqueuedTables final : public store::PartTables {
 public:
  EnqueuedTables()
      : PartTables({.part = type_tag<LastImport>,
                    .contents = "enqueued jobs",
                    .summary = {.column = "last_import", .lasts = store::Summary::Lasts::while_stored},
                    .tables = {&enqueued_table},
                    .functions = {send_function()}}) {}

  [[nodiscard]] std::int64_t summarise(const keys::Part& part) const override {
    return static_cast<const LastImport&>(part).version.number;
  }

  [[nodiscard]] store::Answer<std::vector<keys::PartPtr>> load(
      store::Sql&, const store::WantedParts& wanted) const override {
    std::vector<keys::PartPtr> parts;
    for (const std::int64_t version : wanted.summaries) parts.emplace_back(new LastImport({version}, {}));
    return parts;
  }

  // Only consecutive numbers are deleted as a range, because a gap may be a job whose transaction commits later.
  void write(const keys::Write& write, store::PartRows& rows) const override {
    static const std::string sql =
        "DELETE FROM ringside_enqueued WHERE key = $1 AND slice = $2 AND number BETWEEN $3 AND $4";
    const LastImportPtr part = write.row.parts.get<LastImport>();
    if (!part) return;
    for (auto first = part->unstored.begin(); first != part->unstored.end();) {
      auto last = first;
      while (last + 1 != part->unstored.end() && last[1] == *last + 1) ++last;
      rows.run(sql, {*first, *last});
      first = last + 1;
    }
  }
};

}  // namespace

const store::PartTables& tables() {
  static const EnqueuedTables instance;
  return instance;
}

store::Answer<EnqueuedJobs> read_jobs(store::Sql& db, std::string_view key) {
  static const std::string sql =
      "SELECT number, sent_at, effect, body, "
      "coalesce((SELECT last_import FROM ringside_state WHERE key = $1 AND slice = $2), 0) FROM ("
      "SELECT *, sum(length(body)) OVER (ORDER BY number ROWS UNBOUNDED PRECEDING) - length(body) AS "
      "bytes_before FROM ("
      "SELECT * FROM ringside_enqueued WHERE key = $1 AND slice = $2 ORDER BY number LIMIT " +
      std::to_string(limits::import_jobs) + ") AS oldest) AS sized WHERE bytes_before < " +
      std::to_string(limits::import_bytes) + " ORDER BY number";
  EnqueuedJobs found;
  std::size_t bytes = 0;
  auto done = db.select(sql, {store::key_text(key), ring::slice_of(key)}, [&](const store::ResultRow& row) {
    found.jobs.push_back({row.number(0), row.time(1), std::string(row.text(2)), std::string(row.text(3))});
    found.last_import = {row.number(4)};
    bytes += row.text(3).size();
  });
  if (!done) return std::move(done).error();
  found.may_have_more = found.jobs.size() == limits::import_jobs || bytes >= limits::import_bytes;
  return found;
}

store::Answer<keys::Version> scan_jobs(store::Sql& db, std::string_view key, NumberRange range,
                                       std::size_t limit, const std::function<void(EnqueuedJob)>& visit) {
  static const std::string sql =
      "SELECT number, sent_at, effect, "
      "coalesce((SELECT last_import FROM ringside_state WHERE key = $1 AND slice = $2), 0) "
      "FROM ringside_enqueued WHERE key = $1 AND slice = $2 AND number BETWEEN $3 AND $4 ORDER BY number "
      "LIMIT $5";
  keys::Version version;
  auto done = db.select(
      sql,
      {store::key_text(key), ring::slice_of(key), range.first, range.last, static_cast<std::int64_t>(limit)},
      [&](const store::ResultRow& row) {
        version = {row.number(3)};
        visit({row.number(0), row.time(1), std::string(row.text(2)), {}});
      });
  if (!done) return std::move(done).error();
  return version;
}

// If a row has gone since the scan, the key has had another import, so none of these jobs will be imported.
store::Answer<void> read_bodies(store::Sql& db, std::string_view key, std::vector<EnqueuedJob>& jobs) {
  static const std::string sql =
      "SELECT body FROM ringside_enqueued WHERE key = $1 AND slice = $2 AND number = $3";
  std::size_t count = 0;
  for (std::size_t bytes = 0;
       count < std::min(jobs.size(), limits::import_jobs) && bytes < limits::import_bytes; ++count) {
    EnqueuedJob& job = jobs[count];
    bool exists = false;
    auto done = db.select(sql, {store::key_text(key), ring::slice_of(key), job.number},
                          [&](const store::ResultRow& row) {
                            job.body = row.text(0);
                            exists = true;
                          });
    if (!done) return done;
    if (!exists) break;
    bytes += job.body.size();
  }
  jobs.resize(count);
  return {};
}

// Each shard yields its own first rows, so only the first enqueued_page of all these are sure to have no gaps.
store::Answer<store::Page<std::string>> keys_with_jobs(store::Sql& db, const ring::Slices& slices,
                                                       std::string_view after) {
  std::vector<std::string> found;
  auto done = db.select_in(
      slices,
      {"SELECT key FROM ringside_enqueued",
       "key > $3 ORDER BY key LIMIT " + std::to_string(limits::enqueued_page), store::key_text(after)},
      std::nullopt, [&](const store::ResultRow& row) { found.emplace_back(row.text(0)); });
  if (!done) return std::move(done).error();
  std::ranges::sort(found);
  store::Page<std::string> page;
  if (found.size() >= limits::enqueued_page) {
    found.resize(limits::enqueued_page);
    page.last = store::key_of(found.back());
  }
  found.erase(std::unique(found.begin(), found.end()), found.end());
  for (const std::string& each : found) page.items.push_back(store::key_of(each));
  return page;
}

}  // namespace ringside::enqueue

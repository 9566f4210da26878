#include "daemon/steps/tables.hpp"

#include <algorithm>
#include <deque>

#include "daemon/messages/tables.hpp"

namespace ringside::steps {
namespace {

using Type = store::Column::Type;
using Update = store::Column::Update;

const store::TableSchema step_table({
    .name = "ringside_steps",
    .columns =
        {{"job", Type::sorted_text},
         {"name", Type::bytes},
         // The periodic cleanup examines the rows that have been expired for keys::tombstone_time. This is
         // that long before the step was recorded, so that every cleanup examines the row.
         {"expires", Type::number},
         {"type", Type::text, Update::always},
         {"result", Type::bytes, Update::always}},
    .primary_key = {"key", "slice", "job", "name"},
    .indexes = {{"ringside_steps_expires", "(expires)"}},
});

const std::string of_job = " FROM ringside_steps WHERE key = $1 AND slice = $2 AND job = $3";
const std::string delete_steps = "DELETE" + of_job;

keys::RepeatId job_in(std::string_view text) {
  return keys::parse_repeat_id(text).value_or(keys::RepeatId());
}

class StepTables final : public store::PartTables {
 public:
  StepTables()
      : PartTables({.part = type_tag<Steps>,
                    .contents = "steps",
                    .summary = {.column = "steps", .lasts = store::Summary::Lasts::while_stored},
                    .tables = {&step_table}}) {}

  [[nodiscard]] std::int64_t summarise(const keys::Part& part) const override {
    return static_cast<const Steps&>(part).has_steps() ? 1 : 0;
  }

  [[nodiscard]] store::Answer<std::vector<keys::PartPtr>> load(
      store::Sql& db, const store::WantedParts& wanted) const override {
    static const std::string sql =
        "SELECT job, count(*), CAST(sum(length(result)) AS bigint) FROM ringside_steps WHERE key = $1 AND "
        "slice = $2 "
        "GROUP BY job ORDER BY job DESC LIMIT " +
        std::to_string(limits::counted_jobs + 1);
    std::vector<keys::PartPtr> parts;
    for (const std::string_view key : wanted.keys) {
      boost::intrusive_ptr<Steps> part(new Steps);
      auto done =
          db.select(sql, {store::key_text(key), ring::slice_of(key)}, [&](const store::ResultRow& row) {
            part->has_uncounted_jobs = part->counts.size() == limits::counted_jobs;
            if (!part->has_uncounted_jobs)
              part->counts[job_in(row.text(0))] = {static_cast<std::size_t>(row.number(1)),
                                                   static_cast<std::size_t>(row.number(2))};
          });
      if (!done) return std::move(done).error();
      parts.emplace_back(part->has_steps() ? part : nullptr);
    }
    return parts;
  }

  // The store runs deletions before insertions, and one statement can't set a row twice.
  void write(const keys::Write& write, store::PartRows& rows) const override {
    const StepsPtr part = write.row.parts.get<Steps>();
    if (!part) return;
    std::map<keys::RepeatId, std::map<std::string_view, const Steps::Unstored*>> results;
    for (const Steps::Unstored& each : part->unstored) {
      if (each.step.result) {
        results[each.step.job][each.step.name] = &each;
      } else {
        results.erase(each.step.job);
        rows.run(delete_steps, {rows.keep(to_string(each.step.job))});
      }
    }
    for (const auto& [job, by_name] : results)
      for (const auto& [name, each] : by_name)
        rows.insert(step_table, {rows.keep(to_string(job)), store::Bytes{name},
                                 store::millis(each->time - keys::tombstone_time), each->step.result->type(),
                                 store::Bytes{each->step.result->bytes()}});
  }

  // Deletes the steps of jobs that were cancelled, or whose dead letter was deleted. That happens at the key that
  // sent the job, so it can't be part of the same commit. The other rows are examined again by every cleanup, which is cheaper than rewriting large results to postpone that.
  [[nodiscard]] store::Answer<bool> sweep(store::Sql& db, const ReadExpired& read) const override {
    std::map<keys::RepeatId, std::map<std::string, std::int64_t>>
        found;  // encoded keys and their slices, by job
    auto done = read(
        "SELECT expires, job || CAST(expires AS text), key, slice, job FROM ringside_steps",
        [&](const store::ResultRow& row) { found[job_in(row.text(4))].emplace(row.text(2), row.number(3)); });
    if (!done) return std::move(done).error();
    if (found.empty()) return true;

    std::vector<keys::RepeatId> jobs;
    for (const auto& [job, handlers] : found) jobs.push_back(job);
    const auto existing = messages::tables().undelivered(db, jobs);
    if (!existing) return existing.error();
    std::deque<std::string> ids;
    std::vector<store::SqlCall> calls;
    for (const auto& [job, handlers] : found)
      if (!existing->contains(job))
        for (const auto& [key, slice] : handlers)
          calls.push_back({delete_steps, {key, slice, ids.emplace_back(to_string(job))}});
    if (!calls.empty()) done = db.modify(calls);
    if (!done) return std::move(done).error();
    return true;
  }
};

}  // namespace

const store::PartTables& tables() {
  static const StepTables instance;
  return instance;
}

store::Answer<keys::ValuePtr> read_result(store::Sql& db, std::string_view key, const Step& step) {
  static const std::string sql = "SELECT result, type" + of_job + " AND name = $4";
  keys::ValuePtr result;
  auto done = db.select(
      sql, {store::key_text(key), ring::slice_of(key), to_string(step.job), store::Bytes{step.name}},
      [&](const store::ResultRow& row) { result = keys::Value::make(row.text(0), row.text(1)); });
  if (!done) return std::move(done).error();
  return result;
}

store::Answer<std::vector<ListedStep>> list_steps(store::Sql& db, std::string_view key, keys::RepeatId job) {
  static const std::string sql = "SELECT name, CAST(length(result) AS bigint), expires" + of_job;
  std::vector<ListedStep> steps;
  auto done = db.select(
      sql, {store::key_text(key), ring::slice_of(key), to_string(job)}, [&](const store::ResultRow& row) {
        steps.push_back({std::string(row.text(0)), row.number(1), row.time(2) + keys::tombstone_time});
      });
  if (!done) return std::move(done).error();
  std::ranges::sort(steps, {}, [](const ListedStep& each) { return std::tie(each.recorded, each.name); });
  return steps;
}

}  // namespace ringside::steps

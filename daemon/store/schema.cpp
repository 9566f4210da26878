// Declares the core's tables, and works out which tables, indexes and triggers a store lacks. A sweep is the
// background deletion of expired rows.
#include "daemon/store/schema.hpp"

#include "daemon/base/text.hpp"

namespace ringside::store {
namespace {

// One keys::Row for each key. The order of the columns is that of state_column.
TableDeclaration state_table(std::span<const PartTables* const> parts) {
  using enum Column::Type;
  using enum Column::Update;
  TableDeclaration table{
      .name = "ringside_state",
      .columns =
          {
              {"version", number, always},   // change count and random bits (keys::Version)
              {"was", number},               // the version that the write expected to find
              {"value", bytes, always, ""},  // null: deleted
              {"type", text, always},        // media type of the value; empty: not specified
              {"expires", number, indexed},  // 0: never
              {"changed", number, always},   // time of the last write
              {"alarm", number, indexed, "NOT NULL DEFAULT 0"},  // when the key's alarm is due; 0: no alarm
              {"alarm_trace", bytes, always, ""},
              {"value_version", number, always, "NOT NULL DEFAULT 0"},
              {"calls", bytes, always, ""},  // the records of recent calls (keys/calls.cpp); null: none
          },
      .primary_key = {"key"},
      .indexes = {{"ringside_state_expires", "(expires) WHERE expires > 0"},
                  {"ringside_state_alarm", "(alarm, key) WHERE alarm > 0"},
                  {"ringside_state_due", "(slice, alarm, key) WHERE alarm > 0"}},
      .is_updated_often = true};
  for (const PartTables* each : parts) {
    const Summary& summary = each->summary;
    table.columns.push_back(
        {summary.column, number, summary.indexes.empty() ? always : indexed, "NOT NULL DEFAULT 0"});
    table.indexes.insert(table.indexes.end(), summary.indexes.begin(), summary.indexes.end());
  }
  return table;
}

// One keys::StoredResponse for each request with an Idempotency-Key, and for each receipt (the record that a
// request from another key has taken effect). A write never updates a row: an expired response with the same
// id is left for the sweep to delete, because searching for it would make the insert a third more expensive.
TableDeclaration answers_table() {
  using enum Column::Type;
  return {.name = "ringside_answers",
          .columns = {{"id", sorted_text}, {"answer", bytes}, {"expires", number}},
          .primary_key = {"key", "id", "expires"},
          .indexes = {{"ringside_answers_expires", "(expires, substr(id, 30))", Index::In::sqlite},
                      {"ringside_answers_expires", "(expires)", Index::In::postgres}}};
}

// A table, a view, an index or a trigger.
struct SchemaObject {
  std::string name, sql;
};

SchemaObject table(const std::string& name, const std::string& columns, const std::string& options = {}) {
  return {name, "CREATE TABLE IF NOT EXISTS " + name + " (" + columns + ")" + options};
}

SchemaObject index_object(std::string_view name, std::string_view on_table, std::string_view definition) {
  std::string sql = "CREATE INDEX IF NOT EXISTS ";
  sql.append(name).append(" ON ").append(on_table).append(" ").append(definition);
  return {std::string(name), std::move(sql)};
}

// Only SQLite has these tables: one for large values, and one that indexes the stored responses by key.
std::vector<SchemaObject> sqlite_only_objects() {
  const auto trigger = [](const std::string& name, const std::string& event) {
    return SchemaObject{name, "CREATE TRIGGER " + name + " AFTER " + event + R"( ON ringside_answers BEGIN
        INSERT INTO ringside_answer_keys VALUES (new.key, substr(new.id, 30), new.expires) ON CONFLICT DO NOTHING; END)"};
  };
  std::vector<SchemaObject> objects;
  objects.push_back(
      table("ringside_values", "key text PRIMARY KEY, version bigint NOT NULL, value BLOB NOT NULL"));
  // ringside_answer_keys acts as an index, so refill it if the table or either trigger was dropped.
  for (const SchemaObject& each :
       {table("ringside_answer_keys", "key text, tag text, expires bigint, PRIMARY KEY (key, tag, expires)",
              " WITHOUT ROWID"),
        trigger("ringside_answer_added", "INSERT"),
        trigger("ringside_answer_renewed", "UPDATE OF expires")}) {
    objects.push_back(each);
    objects.push_back({each.name,
                       "INSERT OR IGNORE INTO ringside_answer_keys SELECT key, substr(id, 30), expires FROM "
                       "ringside_answers"});
  }
  return objects;
}

std::vector<SchemaObject> all_objects(const Schema& schema, Dialect dialect) {
  const bool is_file = dialect == Dialect::sqlite;
  std::vector<SchemaObject> objects;
  for (const TableSchema* declared : schema.tables) {
    TableSchema each = *declared;
    if (is_file && declared == &schema.answers) each.primary_key.clear();  // ringside_answer_keys replaces it
    objects.push_back({std::string(each.name), each.create_sql(dialect)});
    for (const Index& declared_index : each.indexes)
      if (declared_index.engines != (is_file ? Index::In::postgres : Index::In::sqlite))
        objects.push_back(index_object(declared_index.name, each.name, declared_index.definition));
  }
  for (const PartTables* feature : schema.parts)
    for (const View& view : feature->views) {
      const std::string name(view.name);
      objects.push_back({name, is_file ? "CREATE VIEW IF NOT EXISTS " + name + " AS " + view.sqlite_query
                                       : "CREATE VIEW " + name + " AS " + view.postgres_query});
    }
  // One ownership::Presence for each running member (members.cpp). Copies omit this table.
  objects.push_back(
      table("ringside_members",
            "id text PRIMARY KEY, cluster text NOT NULL, name text NOT NULL, address text NOT NULL, "
            "role bigint NOT NULL, ring bigint NOT NULL, settled bigint NOT NULL, doubts bigint NOT NULL, "
            "beat bigint NOT NULL"));
  objects.push_back(index_object("ringside_members_doubts", "ringside_members", "(doubts) WHERE doubts > 0"));
  if (is_file) std::ranges::move(sqlite_only_objects(), std::back_inserter(objects));

  // The store's Identity. If several members start at once, the primary key ensures that only one of them
  // inserts the row.
  std::string identity =
      "id text NOT NULL, format bigint PRIMARY KEY, app text NOT NULL, generation bigint NOT NULL DEFAULT 0";
  for (const PartTables* each : schema.parts)
    if (!each->store_column.empty())
      identity.append(", ").append(each->store_column).append(" text NOT NULL DEFAULT ''");
  objects.push_back(table("ringside_store", identity));
  return objects;
}

// Returns the reason why the store must not be used, or "" if it is usable. A dropped data table is an error,
// because we must never silently replace it with an empty one.
std::string validation_error(const Contents& has, Dialect dialect, const Expected& expected) {
  const auto& [schema, app, known_id, will_be_replaced] = expected;
  const std::string restore =
      "; restore a backup, or drop all tables of ringside and restart all members to start with an empty "
      "store";
  if (!has.identity) return known_id.empty() ? "" : "has lost its state: the tables were dropped" + restore;
  if (!known_id.empty() && has.identity->id != known_id)
    return "holds a different store than before: its tables were dropped and created again, or its address "
           "now leads elsewhere; restore the original tables, or restart all members to use these";
  const std::string has_format = "has state of format " + std::to_string(has.identity->format);
  if (has.identity->format < plain_format)
    return has_format +
           ", from an earlier build of ringside, and was not changed; use it with that build, or switch to a "
           "new store";
  if (has.identity->format > distributed_format)
    return has_format + ", and this ringside knows " + std::to_string(distributed_format) +
           "; update this ringside";
  if (will_be_replaced) return {};
  if (!app.empty() && !has.identity->app.empty() && has.identity->app != app)
    return "has the state of the app '" + has.identity->app + "', and this one is '" + app +
           "'; give each app a store of its own (state.store), or if they are the same app, pass --app-id " +
           has.identity->app;
  if (!has.objects.contains("ringside_state"))
    return "has lost its values: ringside_state was dropped" + restore;
  if (dialect == Dialect::sqlite && !has.objects.contains("ringside_values"))
    return "has lost its large values: ringside_values was dropped" + restore;
  if (!has.objects.contains("ringside_answers"))
    return "has lost its stored responses: ringside_answers was dropped" + restore;
  for (const PartTables* feature : schema.parts)
    for (const TableSchema* each : feature->tables)
      if (const std::string name(each->name); !has.objects.contains(name))
        return "has lost its " + std::string(feature->contents) + ": " + name + " was dropped" + restore;
  return {};
}

}  // namespace

// These are scalar subqueries, because PostgreSQL may run an EXISTS by hashing the whole table.
std::string PartDeclaration::summary_sql(std::string_view in_shard) const {
  const std::string column(summary.column);
  if (summary.lasts != Summary::Lasts::while_stored) return column;
  std::string has_rows;
  for (const TableSchema* each : tables)
    has_rows += "(SELECT 1 FROM " + std::string(each->name) + " AS part WHERE " + std::string(in_shard) +
                "part.key = ringside_state.key AND part.slice = ringside_state.slice LIMIT 1), ";
  return "CASE WHEN " + column + " = 0 THEN 0 ELSE " + column + " * coalesce(" + has_rows + "0) END";
}

Schema::Schema(std::vector<const PartTables*> of_features)
    : parts(std::move(of_features)),
      state(state_table(parts)),
      answers(answers_table()),
      tables{&state, &answers} {
  for (const PartTables* each : parts) tables.insert(tables.end(), each->tables.begin(), each->tables.end());
}

std::string Schema::table_pattern() const {
  std::string pattern = "^(";
  for (const TableSchema* each : tables) pattern.append(each->name).append("|");
  return pattern + "ringside_members|ringside_store)$";
}

Answer<std::vector<std::string>> missing_objects(const Contents& has, Dialect dialect,
                                                 const std::string& where, const Expected& expected) {
  if (has.identity && has.identity->generation == unfinished && !expected.will_be_replaced)
    return unfinished_copy_failure(where);
  if (const std::string why = validation_error(has, dialect, expected); !why.empty())
    return Failure{where + " " + why, true};
  std::vector<std::string> statements;
  for (SchemaObject& each : all_objects(expected.schema, dialect))
    if (!has.objects.contains(each.name)) statements.push_back(std::move(each.sql));
  return statements;
}

Failure unfinished_copy_failure(const std::string& where) {
  return {where + " is a copy that has not finished; wait for `ringside state copy`, or run it again", true};
}

Failure no_tables_failure(const std::string& where) {
  return {where + " has no ringside tables; check the file's name and size, or the URL and the search_path",
          true};
}

Finding describe_tables(const Contents& has, const std::vector<std::string>& missing) {
  if (!has.identity) return {Finding::Level::ok, "there are no tables yet; the first member creates them"};
  const std::string store = "the store " + has.identity->id +
                            (has.identity->app.empty() ? "" : " of the app '" + has.identity->app + "'");
  const keys::Generation copied = has.identity->generation;
  if (missing.empty())
    return {Finding::Level::ok,
            store + " has all its tables" +
                (copied == 0 ? "" : "; it was copied or restored at " + rfc3339(WallTime(Millis(copied))))};
  if (missing.front().starts_with("CREATE VIEW "))
    return {Finding::Level::warning,
            store + " lacks a view, which the next member that starts creates: " + missing.front()};
  if (!has.objects.contains("ringside_members"))
    return {Finding::Level::warning,
            store + " lacks ringside_members, which the next member that starts creates"};
  return {Finding::Level::warning,
          store + " lacks an index, which the next member that starts builds while all writes wait: " +
              missing.front()};
}

}  // namespace ringside::store

// Failures and behaviour that are specific to the PostgreSQL store.
#include <thread>

#include "daemon/store/schema.hpp"
#include "tests/support/reserved_port.hpp"
#include "tests/unit/store/place.hpp"

namespace ringside::postgres_test {
namespace {

using keys::Write;
using test::PostgresSchema;
using test::with_setting;

constexpr WallTime now = test::store_now;
constexpr auto open = test::open_store;
constexpr auto row = test::store_row;
const std::vector<std::string_view> k{"k"};

store::Failure refused(const std::string& where) {
  const auto opened = store::open(test::store_options(where));
  REQUIRE_FALSE(opened.has_value());
  UNSCOPED_INFO(opened.error().text);
  return opened.error();
}

bool has(const store::Failure& failure, std::string_view words) {
  return failure.text.find(words) != std::string::npos;
}

}  // namespace

TEST_CASE("a URL that PostgreSQL's client would misread is refused, and no part of its password is shown") {
  for (const std::string where :
       {"postgres://user:sec/ret@127.0.0.1/shop", "postgres://user:sec@ret@127.0.0.1/shop",
        "postgres://user:sec%ret@127.0.0.1/shop", "postgres://user:secret",
        "mysql://user:secret@127.0.0.1/shop", "postgres://user:secret@127.0.0.1/shop?pasword=secret",
        "host=127.0.0.1 password=secret", "secret"}) {
    const auto failure = refused(where);
    CHECK(failure.is_permanent);
    CHECK(has(failure, "postgres://user@host/database"));
    CHECK_FALSE(has(failure, "sec"));
    CHECK_FALSE(has(failure, "ret"));
  }
}

TEST_CASE("a refused connection to PostgreSQL is a temporary failure") {
  const test::ReservedPort port;
  const auto failure = refused("postgres://user:secret@" + port.address() + "/shop");
  CHECK_FALSE(failure.is_permanent);
  CHECK(has(failure, "Connection refused; start the server"));
  CHECK_FALSE(has(failure, "secret"));
}

TEST_CASE("each failure names its remedy and no password") {
  if (test::is_without_postgres()) return;
  PostgresSchema schema;
  const std::string user = schema.name() + "_user";
  schema.ask("CREATE ROLE " + user + " LOGIN PASSWORD 'right-secret'");
  schema.ask("GRANT USAGE ON SCHEMA " + schema.name() + " TO " + user);
  const std::string as_user = with_setting(schema.url(), "user=" + user);
  struct Case {
    std::string where, words;
    bool is_permanent;
  };
  for (const auto& [where, words, is_permanent] : std::vector<Case>{
           {with_setting(as_user, "password=wrong-secret"), "or the password in state.password_file", true},
           {with_setting(as_user, "password=right-secret"), "let this user create tables", true},
           {with_setting(schema.url(), "dbname=nowhere"), "create this database", true},
           {schema.url(" -cdefault_transaction_read_only=on"), "point state.store at the primary server",
            false},
       }) {
    const auto failure = refused(where);
    CHECK(has(failure, words));
    CHECK(failure.is_permanent == is_permanent);
    CHECK_FALSE(has(failure, "secret"));
  }
  schema.ask("DROP OWNED BY " + user);
  schema.ask("DROP ROLE " + user);
}

TEST_CASE("the retry of a write whose reply was lost still tells that its row was missing") {
  if (test::is_without_postgres()) return;
  PostgresSchema schema;
  const auto store = open(schema.url(), "");
  const auto first = row(1, "a");
  REQUIRE(test::outcomes(store->write(std::vector<Write>{{"kept", first, {}}}, now)) == "s");
  const std::vector<Write> writes{{"kept", row(2, "b"), first.version}, {"lost", row(2, "b"), first.version}};
  REQUIRE(test::outcomes(store->write(writes, now)) == "ss");
  const auto again = store->write(writes, now);
  REQUIRE(test::outcomes(again) == "vv");
  CHECK_FALSE(again->front().was_missing);
  CHECK(again->back().was_missing);
}

TEST_CASE("the source of a copy is read without creating what it lacks") {
  if (test::is_without_postgres()) return;
  PostgresSchema schema;
  const test::TempDir folder;
  const store::Options copy = test::store_options("file:" + folder.path("copy.db"));
  REQUIRE(test::outcomes(open(schema.url(), "")->write(std::vector<Write>{{"k", row(1, "a"), {}}}, now)) ==
          "s");
  schema.ask("DROP INDEX ringside_answers_expires");
  REQUIRE(store::copy(test::store_options(schema.url()), copy, false, {}).has_value());
  CHECK(open(copy.where, "")->list("", "", 10, now)->items.size() == 1);
  CHECK(schema.ask("SELECT WHERE to_regclass('ringside_answers_expires') IS NOT NULL").size() == 0);
}

TEST_CASE("a table of a later format is refused") {
  if (test::is_without_postgres()) return;
  PostgresSchema schema;
  (void)open(schema.url(), "");
  schema.ask("UPDATE ringside_store SET format = " + std::to_string(store::distributed_format + 1));
  const auto failure = refused(schema.url());
  CHECK(failure.is_permanent);
  CHECK(has(failure, "update this ringside"));
}

TEST_CASE("a store whose connection the server has ended connects again for the next write") {
  if (test::is_without_postgres()) return;
  PostgresSchema schema;
  const auto store = open(schema.url(), "");
  const auto first = row(1, "a");
  REQUIRE((*store->write(std::vector<Write>{{"k", first, {}}}, now))[0].stored);
  // A stopping server does this to all connections. The statement waits until they are closed.
  schema.ask(
      "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE query LIKE '%ringside_state%' AND "
      "pid "
      "<> pg_backend_pid()");
  const auto written = store->write(std::vector<Write>{{"k", row(2, "b"), first.version}}, now);
  REQUIRE(written.has_value());
  CHECK(written->front().stored);
}

TEST_CASE("a write that fails with a serialization error is repeated") {
  if (test::is_without_postgres()) return;
  PostgresSchema schema;
  const auto opened = store::open({.schema = &app::schema(),
                                   .where = schema.url(" -cdefault_transaction_isolation=serializable"),
                                   .lock_wait = std::chrono::hours(1)});
  REQUIRE(opened.has_value());
  const auto& store = *opened;
  const auto first = row(1, "a");
  REQUIRE((*store->write(std::vector<Write>{{"k", first, {}}}, now))[0].stored);
  schema.ask("BEGIN");
  schema.ask("UPDATE ringside_state SET version = version + 1");
  std::vector<keys::Written> written;
  std::thread writer([&] {
    if (auto done = store->write(std::vector<Write>{{"k", row(2, "b"), first.version}}, now))
      written = std::move(*done);
  });
  while (schema.ask("SELECT 1 FROM pg_locks WHERE NOT granted AND transactionid = pg_current_xact_id()::xid")
             .size() == 0) {
  }
  schema.ask("COMMIT");
  writer.join();
  REQUIRE(written.size() == 1);
  CHECK_FALSE(written.front().stored);
  CHECK(written.front().now.version.number == first.version.number + 1);
}

TEST_CASE(
    "a transaction of several statements limits its idle time, so that the locks of a vanished member end") {
  if (test::is_without_postgres()) return;
  PostgresSchema schema;
  const auto store = open(schema.url(), "");
  schema.ask(
      "ALTER TABLE ringside_state ADD CHECK (current_setting('idle_in_transaction_session_timeout') <> '0')");
  CHECK(test::outcomes(store->write(std::vector<Write>{{"k", row(1, "a"), {}, {}, true}}, now)) == "s");
  // A single statement needs no limit, and the limit does not remain in the session, which a pool may share.
  CHECK(test::outcomes(store->write(std::vector<Write>{{"l", row(1, "a"), {}}}, now)) == "r");
}

TEST_CASE("a server that does not answer makes a write fail, and the next one connects again") {
  if (test::is_without_postgres()) return;
  PostgresSchema schema;
  const auto store = open(schema.url(), "");
  schema.ask("BEGIN");
  schema.ask("LOCK TABLE ringside_state");
  const std::vector<Write> writes{{"k", row(1, "a"), {}}};
  const auto silent = store->write(writes, now);
  REQUIRE_FALSE(silent.has_value());
  CHECK_FALSE(silent.error().is_permanent);
  CHECK(has(silent.error(), "has not responded"));
  schema.ask("COMMIT");
  const auto again = store->write(writes, now);
  REQUIRE(again.has_value());  // the first one may have been stored meanwhile
  CHECK((again->front().stored || again->front().now.version == writes.front().row.version));
  CHECK(store->read(k)->front().version == writes.front().row.version);
}

TEST_CASE("the build of an index does not queue behind a long transaction, and works once that has ended") {
  if (test::is_without_postgres()) return;
  PostgresSchema schema;
  open(schema.url(), "");
  schema.ask("DROP INDEX ringside_answers_expires");
  schema.ask("BEGIN");
  schema.ask("DELETE FROM ringside_answers");
  const auto failure = refused(schema.url());
  CHECK_FALSE(failure.is_permanent);
  CHECK(has(failure, "end the transaction that holds the lock"));
  CHECK(schema.ask("SELECT FROM pg_locks WHERE NOT granted AND relation = 'ringside_answers'::regclass")
            .size() == 0);
  schema.ask("COMMIT");
  CHECK(store::open(test::store_options(schema.url())).has_value());
}

TEST_CASE("a running member that connects again builds no index, but a starting one does") {
  if (test::is_without_postgres()) return;
  PostgresSchema schema;
  const store::Connector connect = store::connector(test::store_options(schema.url()));
  REQUIRE(connect(0).has_value());
  const auto has_index = [&] {
    return schema.ask("SELECT WHERE to_regclass('ringside_answers_expires') IS NOT NULL").size() == 1;
  };
  schema.ask("DROP INDEX ringside_answers_expires");
  const auto again = connect(0);
  REQUIRE(again.has_value());
  CHECK_FALSE(has_index());
  CHECK(test::outcomes((*again)->write(std::vector<Write>{{"k", row(1, "a"), {}}}, now)) == "s");

  open(schema.url(), "");
  CHECK(has_index());
}

TEST_CASE("a store that lacks an index can be read") {
  if (test::is_without_postgres()) return;
  PostgresSchema schema;
  open(schema.url(), "");
  const store::Options reading{
      .schema = &app::schema(), .where = schema.url(), .prepares = store::Options::Prepares::nothing};
  schema.ask("DROP INDEX ringside_answers_expires");
  CHECK(store::open(reading).has_value());
}

TEST_CASE("locked rows are named, and the others of their batch are stored") {
  if (test::is_without_postgres()) return;
  PostgresSchema schema;
  const auto store = open(schema.url(), "");
  const auto first = row(1, "a"), second = row(2, "b");
  const std::vector<Write> before{
      {"a", first, {}}, {"b", first, {}}, {"c", first, {}}, {"e", first, {}, {test::store_answer(1, "a")}}};
  REQUIRE(test::outcomes(store->write(before, now)) == "ssss");
  schema.ask("BEGIN");
  schema.ask("SELECT FROM ringside_state WHERE key = 'a' FOR SHARE");
  schema.ask("DELETE FROM ringside_state WHERE key = 'c'");
  schema.ask("INSERT INTO ringside_state VALUES ('d', 0, 1, 0, NULL, '', 0, 0)");
  schema.ask("DELETE FROM ringside_answers");
  const std::vector<Write> writes{{"a", second, first.version},           {"b", second, first.version},
                                  {"c", second, first.version},           {"d", first, {}},
                                  {"e", second, first.version, {}, true}, {"f", first, {}}};
  const auto written = store->write(writes, now);
  REQUIRE(test::outcomes(written) == "lsllls");
  CHECK(written->front().now.version == first.version);
  CHECK_THAT(written->front().cause, Catch::Contains("locked the row"));
  CHECK(test::outcomes(store->write(std::vector<Write>{writes[0], writes[2]}, now)) == "ll");
  CHECK(store->maintain(now + std::chrono::hours(2), ring::all_slices)
            .has_value());  // the locked answer has expired
  schema.ask("ROLLBACK");
  CHECK(test::outcomes(store->write(writes, now)) == "svsssv");
}

TEST_CASE("rows that the server cannot index or decode are rejected, also in a large batch") {
  if (test::is_without_postgres()) return;
  PostgresSchema schema;
  const auto store = open(schema.url(), "");
  std::vector<std::string> keys;
  for (int i = 1000; i < 2200; ++i) keys.push_back(std::to_string(i));
  while (keys.back().size() < 4000) keys.back() += store::new_id();  // random, so that it is not compressed
  std::vector<Write> writes;
  for (const auto& key : keys) writes.push_back({key, row(1, "a"), {}});
  writes.front().row.value = keys::Value::make("a", "text/\xff");
  const auto written = store->write(writes, now);
  REQUIRE(test::outcomes(written) == "r" + std::string(1198, 's') + "r");
  CHECK_THAT(written->front().cause, Catch::Contains("encoding"));
  CHECK_THAT(written->back().cause, Catch::Contains("index row"));
}

TEST_CASE("no statement is sent while an abandoned one still waits in the server") {
  if (test::is_without_postgres()) return;
  PostgresSchema schema;
  const auto store = open(schema.url(), "");
  schema.ask("BEGIN");
  schema.ask("LOCK TABLE ringside_state IN SHARE MODE");
  const std::vector<Write> writes{{"k", row(1, "a"), {}}};
  const auto waiting = [&] {
    return schema.ask("SELECT FROM pg_locks WHERE NOT granted AND relation = 'ringside_state'::regclass")
        .size();
  };
  REQUIRE_FALSE(store->write(writes, now).has_value());
  while (waiting() == 0) {
  }
  CHECK_FALSE(store->write(writes, now).has_value());
  CHECK(waiting() == 1);
  schema.ask("COMMIT");
}

}  // namespace ringside::postgres_test

// Where a test case keeps its rows: a folder, or a schema of the PostgreSQL in RINGSIDE_TEST_POSTGRES. Both are gone at
// its end.
#pragma once

#include <catch2/catch.hpp>
#include <cstdlib>
#include <iostream>
#include <memory>
#include <string>
#include <vector>

#include "daemon/app/features.hpp"
#include "daemon/store/engines.hpp"
#include "daemon/store/postgres_connection.hpp"
#include "daemon/store/tables.hpp"
#include "tests/support/temp_dir.hpp"

namespace ringside::test {

inline constexpr WallTime store_now(std::chrono::hours(24 * 365 * 50));

// For a store with the tables of all features.
inline store::Options store_options(const std::string& where, const std::string& app = {}) {
  return {.schema = &app::schema(), .where = where, .app = app};
}

// If a setting occurs twice, the later one applies.
inline std::string with_setting(const std::string& url, const std::string& setting) {
  return url + (url.find('?') == url.npos ? "?" : "&") + setting;
}

// Catch cannot skip test cases. scripts/lib/run_tests.py counts those that print this line.
inline bool is_without_postgres() {
  if (std::getenv("RINGSIDE_TEST_POSTGRES") != nullptr) return false;
  std::cout << "skipped: there is no PostgreSQL\n";
  return true;
}

inline std::shared_ptr<store::PgEndpoint> endpoint_of(const std::string& url) {
  auto settings = store::parse_url(url);
  REQUIRE(settings.has_value());
  return std::make_shared<store::PgEndpoint>(std::move(*settings));
}

class PostgresSchema {
 public:
  PostgresSchema() : url_(std::getenv("RINGSIDE_TEST_POSTGRES")), admin_(endpoint_of(url_)) {
    if (!admin_.connect()) FAIL(admin_.failure().text);
    ask("CREATE SCHEMA " + name_);
    ask("SET search_path TO " + name_);
  }
  ~PostgresSchema() { (void)admin_.ask("DROP SCHEMA " + name_ + " CASCADE"); }
  PostgresSchema(const PostgresSchema&) = delete;
  PostgresSchema& operator=(const PostgresSchema&) = delete;

  [[nodiscard]] const std::string& name() const { return name_; }
  // `more`: settings of the session, as in " -ctimezone=UTC".
  [[nodiscard]] std::string url(const std::string& more = {}) const {
    std::string options;
    for (const char c : "-csearch_path=" + name_ + more)
      options += c == ' ' ? "%20" : c == '=' ? "%3D" : std::string(1, c);
    return with_setting(url_, "options=" + options);
  }
  // Uses a separate connection, whose search_path is the schema.
  store::PgRows ask(const std::string& sql) {
    auto rows = admin_.ask(sql);
    if (!rows) FAIL(sql << ": " << admin_.failure().text);
    return rows;
  }

 private:
  std::string name_ = "test_" + store::new_id(), url_;
  store::PgConnection admin_;
};

class StorePlace {
 public:
  explicit StorePlace(const std::string& engine) {
    if (engine == "postgres") schema_ = std::make_unique<PostgresSchema>();
  }
  [[nodiscard]] std::string where() const {
    // Hundreds of small writes would otherwise wait for the disk, one after the other.
    return schema_ ? schema_->url(" -csynchronous_commit=off") : "file:" + folder_.path("deep/er/state.db");
  }
  // Runs SQL over another connection, as an operator would.
  void run(const std::string& sql) const {
    if (schema_) {
      schema_->ask(sql);
      return;
    }
    sqlite3* db = nullptr;
    store::sqlite()->sqlite3_open_v2(folder_.path("deep/er/state.db").c_str(), &db, SQLITE_OPEN_READWRITE,
                                     nullptr);
    const int done = store::sqlite()->sqlite3_exec(db, sql.c_str(), nullptr, nullptr, nullptr);
    store::sqlite()->sqlite3_close_v2(db);
    INFO(sql);
    REQUIRE(done == SQLITE_OK);
  }
  // Returns a column of all stored responses, by their ids, with a space after each.
  [[nodiscard]] std::string of_answers(const std::string& column) const {
    return select("SELECT " + column + " FROM ringside_answers ORDER BY id");
  }
  // Likewise for the first column of any query, which must be a text or bytes.
  [[nodiscard]] std::string select(const std::string& sql) const {
    const store::Options options = store_options(where());
    const auto use = store::Tables::Use::read;
    const auto tables = schema_ ? store::postgres_tables(options, use)
                                : store::file_tables(*store::path_of(options), *options.schema, use);
    REQUIRE(tables.has_value());
    std::string all;
    const auto add = [&all](const store::ResultRow& row) {
      all.append(row.text(0)).append(" ");
      return store::Answer<void>();
    };
    REQUIRE((*tables)->run(sql, add).has_value());
    return all;
  }

 private:
  TempDir folder_;
  std::unique_ptr<PostgresSchema> schema_;
};

inline std::vector<std::string> engines() {
  std::vector<std::string> all{"file"};
  if (std::getenv("RINGSIDE_TEST_POSTGRES") != nullptr) all.emplace_back("postgres");
  return all;
}

inline std::unique_ptr<store::Store> open_store(const std::string& where, const std::string& app = "shop") {
  auto opened = store::open(store_options(where, app));
  INFO((opened ? std::string() : opened.error().text));
  REQUIRE(opened.has_value());
  return std::move(*opened);
}

// A letter for each row: stored, refused because of its version (v), locked, rejected.
inline std::string outcomes(const store::Answer<std::vector<keys::Written>>& written) {
  if (!written) return written.error().text;
  std::string text;
  for (const auto& each : *written)
    text += each.stored ? 's' : "vlr"[static_cast<std::size_t>(each.obstacle)];
  return text;
}

inline keys::StoredResponsePtr store_answer(std::uint64_t id, std::string response) {
  return std::make_shared<const keys::StoredResponse>(
      keys::StoredResponse{{id, id}, std::move(response), store_now + std::chrono::hours(1)});
}

inline keys::Row store_row(std::int64_t count, std::string_view bytes) {
  return {keys::Version{count << keys::Version::random_bits | 5}, keys::Value::make(bytes, "text/plain"), {}};
}

}  // namespace ringside::test

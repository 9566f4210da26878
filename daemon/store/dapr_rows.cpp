#include "daemon/store/dapr_rows.hpp"

#include "daemon/base/text.hpp"
#include "daemon/store/postgres_connection.hpp"

namespace ringside::store {
namespace {

constexpr int dapr_page = 1000;

// Version 1 stores JSON, with binary values as base64 JSON strings. Version 2 stores bytes.
std::string select_rows(bool is_second) {
  const std::string value = is_second ? "value" : "convert_to(value::text, 'UTF8')";
  const std::string expires =
      std::string("nullif(") + (is_second ? "expires_at" : "expiredate") + ", 'infinity')";
  return "SELECT key, " + value + ", coalesce((extract(epoch FROM " + expires + ") * 1000)::int8, 0), " +
         (is_second ? "0::int8" : "isbinary::int::int8") +
         " FROM state WHERE starts_with(key, $1) AND key > $2 ORDER BY key LIMIT " +
         std::to_string(dapr_page);
}

std::optional<std::string> value_in(const PgRows& rows, int row) {
  if (rows.is_null(row, 1)) return std::nullopt;
  const std::string_view text = rows.text(row, 1);
  if (rows.number(row, 3) == 0) return std::string(text);
  if (text.size() < 2 || text.front() != '"') return std::nullopt;
  return decode_base64(text.substr(1, text.size() - 2));
}

}  // namespace

Answer<void> read_dapr_rows(const std::string& url, const std::string& prefix,
                            const std::function<void(DaprRow)>& take) {
  PgConnection connection(url);
  if (auto good = connection.check(); !good) return good;
  if (!connection.connect()) return connection.failure();
  // With this setting, a policy that would hide rows raises an error instead.
  if (!connection.is_cockroach() && !connection.ask("SET row_security = off")) return connection.failure();
  const PgRows version = connection.ask(
      "SELECT count(*)::int8 FROM information_schema.columns WHERE table_name = 'state' AND column_name = "
      "'expires_at'");
  if (!version) return connection.failure();
  const std::string statement = select_rows(version.number(0, 0) > 0);
  for (std::string after;;) {
    PgParameters parameters(2);
    parameters.add_text(prefix);
    parameters.add_text(after);
    const PgRows rows = connection.ask(statement, parameters);
    if (!rows) return connection.failure();
    for (int row = 0; row < rows.size(); ++row) {
      DaprRow found{std::string(rows.text(row, 0)), value_in(rows, row),
                    WallTime(Millis(rows.number(row, 2)))};
      after = found.key;
      take(std::move(found));
    }
    if (rows.size() < dapr_page) return {};
  }
}

}  // namespace ringside::store

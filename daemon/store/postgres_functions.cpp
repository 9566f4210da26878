#include "daemon/store/postgres_functions.hpp"

#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cassert>

namespace ringside::store {
namespace {

// Listening is optional, so a member doesn't compete hard for the connections of a server that has too few.
constexpr Millis listen_retry_pause{5000};
// How often a listener checks whether the member's other connections have moved to a new primary.
constexpr Millis failover_check_interval{5000};

// Channels belong to the whole database, which may hold several stores in different schemas.
std::string channel_of(const std::string& store_id) {
  return "ringside_" + store_id;
}

// A Function, and what the database has in its place.
struct FoundFunction {
  std::string name, signature;             // both with the schema
  std::string body, setup;                 // with their placeholders filled in
  std::optional<std::string> stored_body;  // nullopt: the function doesn't exist
  std::vector<std::string>
      grantees;  // the roles other than its owner that may call it, as identifiers or PUBLIC
  std::string table{}, sequence{};  // the table that it writes and the sequence for its rows, with the schema
  std::string table_owner{};        // as an identifier
  bool has_other_owner = false;     // the function or the sequence doesn't belong to table_owner

  [[nodiscard]] bool is_current() const { return stored_body == body; }
};

// Returns nullopt on error.
std::optional<FoundFunction> read_function(PgConnection& connection, const PartTables& feature,
                                           const Function& function, const std::string& store_id) {
  const auto table = std::ranges::find_if(feature.tables, &TableSchema::is_written_by_apps);
  assert(table != feature.tables.end());
  const std::string types = "(" + std::string(function.argument_types) + ")";
  const PgRows rows = connection.ask(
      R"(SELECT schema, quote_literal(schema), prosrc, CASE grantee WHEN 0 THEN 'PUBLIC' ELSE CAST(CAST(grantee AS regrole) AS text) END
         FROM quote_ident(current_schema()) AS schema
           LEFT JOIN pg_proc ON pg_proc.oid = to_regprocedure(schema || '.' || $1)
           LEFT JOIN aclexplode(coalesce(proacl, acldefault('f', proowner))) ON grantee <> proowner)",
      PgParameters::of(std::string(function.name) + types));
  if (!rows) return std::nullopt;
  const std::string channel = channel_of(store_id);
  const auto fill_in = [&](std::string sql) {
    for (const auto& [from, to] : std::array<std::pair<std::string_view, std::string_view>, 3>{
             {{"{schema}", rows.text(0, 0)}, {"{schema_text}", rows.text(0, 1)}, {"{channel}", channel}}})
      for (std::size_t at = sql.find(from); at != sql.npos; at = sql.find(from, at + to.size()))
        sql.replace(at, from.size(), to);
    return sql;
  };
  const std::string name = std::string(rows.text(0, 0)) + "." + std::string(function.name);
  FoundFunction found{name, name + types, fill_in(function.body), fill_in(function.setup), {}, {}};
  if (!rows.is_null(0, 2)) found.stored_body = rows.text(0, 2);
  for (int i = 0; i < rows.size(); ++i)
    if (!rows.is_null(i, 3)) found.grantees.emplace_back(rows.text(i, 3));

  found.table = std::string(rows.text(0, 0)) + "." + std::string((*table)->name);
  found.sequence = found.table + "_numbers";
  const PgRows owners = connection.ask(
      R"(SELECT CAST(CAST(relowner AS regrole) AS text),
                relowner <> ANY (SELECT proowner FROM pg_proc WHERE oid = to_regprocedure($2)
                                 UNION ALL SELECT relowner FROM pg_class WHERE oid = to_regclass($3)) OR NULL
         FROM pg_class WHERE oid = to_regclass($1))",
      PgParameters::of(found.table, found.signature, found.sequence));
  if (!owners) return std::nullopt;
  if (owners.size() > 0) {
    found.table_owner = owners.text(0, 0);
    found.has_other_owner = !owners.is_null(0, 1);
  }
  return found;
}

// Returns false on error. These are two statements, because on Citus only the coordinator has the sequence.
bool advance_sequence(PgConnection& connection, const FoundFunction& found) {
  const PgRows last = connection.ask("SELECT CAST(max(number) AS text) FROM " + found.table);
  if (!last || last.is_null(0, 0)) return static_cast<bool>(last);
  const std::string number(last.text(0, 0));
  return static_cast<bool>(connection.ask("SELECT setval(to_regclass($1), " + number + ") FROM " +
                                              found.sequence + " WHERE last_value <= " + number,
                                          PgParameters::of(found.sequence)));
}

// One transaction, so that the function is never visible with its default privileges. Returns false on error,
// after the connection has rolled it back.
bool install_function(PgConnection& connection, const PartTables& feature, const Function& function,
                      const std::string& store_id) {
  connection.send("BEGIN");
  connection.send(std::string("SET LOCAL lock_timeout = '") + longest_lock_wait + "'");
  connection.send("SET LOCAL idle_in_transaction_session_timeout = '10s'");
  connection.send("SET LOCAL citus.enable_ddl_propagation = off");  // only the coordinator gets the function
  // One member at a time. The first argument is "func" in ASCII.
  if (!connection.ask("SELECT pg_advisory_xact_lock(1718972003, hashtext(current_schema()))")) return false;
  const auto before = read_function(connection, feature, function, store_id);
  if (!before) return false;
  if (!before->setup.empty()) connection.send(before->setup);
  connection.send("CREATE OR REPLACE FUNCTION " + before->name + std::string(function.declaration) +
                  " LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp"
                  " SET standard_conforming_strings = on AS $ringside$" +
                  before->body + "$ringside$");
  // The function runs with its owner's privileges, and so do the table's triggers, which the table's owner controls.
  connection.send("ALTER FUNCTION " + before->signature + " OWNER TO " + before->table_owner);
  connection.send("ALTER SEQUENCE " + before->sequence + " OWNER TO " + before->table_owner);
  const auto after =
      connection.results() ? read_function(connection, feature, function, store_id) : std::nullopt;
  if (!after) return false;
  if (!before->stored_body && !advance_sequence(connection, *after)) return false;  // the store may be a copy
  // Anyone may call a new function, and ALTER DEFAULT PRIVILEGES can name further roles, as some hosted databases do
  // for their anonymous users.
  if (!before->stored_body)
    for (const std::string& grantee : after->grantees)
      connection.send("REVOKE ALL ON FUNCTION " + after->signature + " FROM " + grantee);
  return static_cast<bool>(connection.ask("COMMIT"));
}

class PgSubscription final : public Subscription {
 public:
  PgSubscription(std::shared_ptr<PgEndpoint> endpoint, std::string channel, int stop_event)
      : endpoint_(std::move(endpoint)), channel_(std::move(channel)), stop_event_(stop_event) {}
  PgSubscription(const PgSubscription&) = delete;
  PgSubscription& operator=(const PgSubscription&) = delete;
  ~PgSubscription() override { ::close(stop_event_); }

  void run(const Handlers& handlers) override {
    for (Millis pause{}; !stops_within(pause); pause = listen_retry_pause) {
      PgConnection connection(endpoint_);
      if (!connection.connect()) continue;
      if (connection.is_pooled()) return;
      if (!connection.ask("LISTEN \"" + channel_ + "\"")) continue;
      handlers.on_listening(true);
      while (connection.is_open()) {
        while (PGnotify* const notification = connection.take_notification()) {
          handlers.on_notification(notification->extra);
          libpq()->PQfreemem(notification);
        }
        if (stops_within(failover_check_interval, connection.socket())) return;
      }
      handlers.on_listening(false);
    }
  }

  void stop() override { ::eventfd_write(stop_event_, 1); }

 private:
  // Waits until stop() is called, the time has passed or `socket` is readable.
  [[nodiscard]] bool stops_within(Millis time, int socket = -1) const {
    std::array<pollfd, 2> awaited{{{stop_event_, POLLIN, 0}, {socket, POLLIN, 0}}};
    ::poll(awaited.data(), awaited.size(), static_cast<int>(time.count()));
    return awaited[0].revents != 0;
  }

  const std::shared_ptr<PgEndpoint> endpoint_;
  const std::string channel_;
  const int stop_event_;
};

}  // namespace

Answer<void> install_functions(PgConnection& connection, const Schema& schema, const std::string& store_id,
                               std::string& warning) {
  if (!connection.is_postgres()) return {};
  for (const PartTables* feature : schema.parts)
    for (const Function& function : feature->functions) {
      const auto found = read_function(connection, *feature, function, store_id);
      if (found && found->is_current() && !found->has_other_owner) continue;
      if (found && install_function(connection, *feature, function, store_id)) continue;
      if (!connection.is_open()) return connection.failure();
      warning =
          "this member could not create or update the function " + std::string(function.name) +
          " when it started (" + connection.message() +
          "); if your app calls it, run `ringside state check STORE --write` as the tables' owner, who needs "
          "CREATE on the schema and USAGE on the language plpgsql";
    }
  return {};
}

Answer<void> advance_sequences(PgConnection& connection, const Schema& schema) {
  if (!connection.is_postgres()) return {};
  for (const PartTables* feature : schema.parts)
    for (const Function& function : feature->functions) {
      const auto found = read_function(connection, *feature, function, "");
      if (!found || (found->stored_body && !advance_sequence(connection, *found)))
        return connection.failure();
    }
  return {};
}

Answer<void> check_functions(PgConnection& connection, const Schema& schema, const std::string& store_id,
                             std::vector<Finding>& findings) {
  if (!connection.is_postgres()) return {};
  for (const PartTables* feature : schema.parts)
    for (const Function& function : feature->functions) {
      const auto found = read_function(connection, *feature, function, store_id);
      if (!found) return connection.failure();
      const std::string subject = "the function " + found->signature;
      if (!found->is_current())
        findings.push_back({Finding::Level::warning,
                            subject +
                                (found->stored_body ? " is from another build of ringside" : " is missing") +
                                "; if your app calls it, run this command with --write as the tables' owner, "
                                "who needs CREATE "
                                "on the schema and USAGE on the language plpgsql"});
      if (found->has_other_owner)
        findings.push_back(
            {Finding::Level::warning, subject + " or its sequence does not belong to " + found->table_owner +
                                          ", who owns " + found->table +
                                          "; run this command with --write as a superuser to correct that"});
      if (found->stored_body && std::ranges::count(found->grantees, "PUBLIC") > 0)
        findings.push_back(
            {Finding::Level::warning, "every user of the database may call " + subject +
                                          "; revoke EXECUTE from PUBLIC, and grant it to your app's user"});
    }
  return {};
}

std::unique_ptr<Subscription> subscribe(std::shared_ptr<PgEndpoint> endpoint, const std::string& store_id) {
  const int stop_event = ::eventfd(0, EFD_CLOEXEC);
  if (stop_event < 0) return nullptr;
  return std::make_unique<PgSubscription>(std::move(endpoint), channel_of(store_id), stop_event);
}

}  // namespace ringside::store

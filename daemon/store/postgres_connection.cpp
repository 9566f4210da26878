#include "daemon/store/postgres_connection.hpp"

#include <poll.h>

#include <algorithm>
#include <chrono>
#include <thread>
#include <utility>

namespace ringside::store {
namespace {

constexpr int silence_ms = 3000;
constexpr int abandoned_polls = 20;
constexpr auto abandoned_pause = std::chrono::milliseconds(100);

// Prefixes of the SQLSTATEs that blame the connection or the server (lack of resources, shutdown, ...).
// Any other SQLSTATE may be caused by a single row, because a trigger can raise it.
constexpr std::string_view of_the_server[] = {"08",    "0A", "25", "26", "40",
                                              "42P05", "53", "57", "58", "XX000"};

// Maps errors to remedies. Statement errors are matched by SQLSTATE. libpq reports no SQLSTATE for a refused
// connection, so these errors are matched by their message text. A message in another language does not
// match, and is reported without a remedy.
struct Cause {
  std::string_view sqlstate, words, remedy;
  bool is_lasting;
};
constexpr Cause causes[] = {
    {"53300", "too many", "raise max_connections of the server, or use a pool", false},
    {"28P01", "authentication failed", "correct the user or the password in state.store or its passfile",
     true},
    {"", "no password supplied",
     "name a passfile in state.store that only this user can read (mode 0600), with the line "
     "host:port:database:user:password",
     true},
    {"28000", "pg_hba.conf", "allow this host, user and database in the server's pg_hba.conf", true},
    {"42501", "permission denied",
     "let this user create tables in the schema, or make the tables and let it read and write them", true},
    {"", "role \"", "create this user, or correct it in state.store", true},
    {"3D000", "database \"", "create this database, or correct it in state.store", true},
    {"3F000", "", "create the schema that the search_path names", true},
    {"25006", "read-only", "name the primary server in state.store, or all servers of the cluster", false},
    {"55P03", "", "end the transaction that holds the lock (see pg_locks)", false},
    {"53100", "", "make room on the server's disk", false},
    {"", "Connection refused", "start the server, or correct its address in state.store", false},
    {"", "No such file", "start the server, or correct its address in state.store", false},
    {"", "translate host name", "correct the server's name in state.store, or mend the name service", false},
    {"", "timeout expired", "check the server and the network in between", false},
    {"", "has not answered", "check the server and the network in between", false},
    {"", "closed the connection", "see the server's log", false},
};

// Joins the lines of a message (one for each server), and drops libpq's hints, which begin with a tab.
std::string one_sentence(std::string_view message) {
  std::string text;
  while (!message.empty()) {
    const auto end = std::min(message.find('\n'), message.size());
    const auto line = message.substr(0, end);
    if (!line.empty() && line.front() != '\t') text += (text.empty() ? "" : "; ") + std::string(line);
    message.remove_prefix(std::min(end + 1, message.size()));
  }
  return text;
}

// Whether the URL is safe to give to libpq. With special characters in the password, libpq splits the URL at
// the wrong places, and its messages then quote part of the password as a host, a port or a database.
bool is_plain(const std::string& url) {
  const bool has_scheme = url.starts_with("postgres://") || url.starts_with("postgresql://");
  const std::string_view rest = std::string_view(url).substr(has_scheme ? url.find("//") + 2 : 0);
  const auto at = rest.find('@');
  return has_scheme && (at == rest.npos || (rest.rfind('@') == at && rest.find('/') > at));
}

void ignore_notice(void*, const char*) {}

void append_number(std::string& out, std::uint64_t number, int bytes = 4) {
  for (int shift = 8 * (bytes - 1); shift >= 0; shift -= 8) out += static_cast<char>(number >> shift);
}

}  // namespace

PgParameters::PgParameters(std::size_t most) {
  types_.reserve(most);
  values_.reserve(most);
  lengths_.reserve(most);
  encoded_.reserve(most);  // must never reallocate, because values_ points into it
}

void PgParameters::append(PgType type, std::string_view value) {
  types_.push_back(type);
  values_.push_back(value.data());
  lengths_.push_back(static_cast<int>(value.size()));
}

void PgParameters::add(const Parameter& value) {
  if (const auto* text = std::get_if<std::string_view>(&value)) return add_text(*text);
  if (const auto* bytes = std::get_if<Bytes>(&value)) return append(pg_bytes, bytes->view);
  append_number(encoded_.emplace_back(), static_cast<std::uint64_t>(std::get<std::int64_t>(value)), 8);
  append(pg_number, encoded_.back());
}

// The format of array_recv() in PostgreSQL: the number of dimensions, whether there are nulls, the type; for
// each dimension its size and its first index; then the elements.
void PgParameters::add(std::span<const std::string> array, PgType element) {
  std::string& out = encoded_.emplace_back();
  for (const auto each : std::initializer_list<std::uint64_t>{1, 0, element, array.size(), 1})
    append_number(out, each);
  for (const auto& text : array) {
    append_number(out, text.size());
    out += text;
  }
  append(element == pg_text ? pg_text_array : pg_bytes_array, out);
}

std::int64_t PgRows::number(int row, int column) const {
  std::uint64_t number = 0;
  for (const char byte : text(row, column)) number = number << 8 | static_cast<unsigned char>(byte);
  return static_cast<std::int64_t>(number);
}

Answer<void> PgConnection::check() const {
  if (libpq() == nullptr)
    return Failure{
        "state.store is in PostgreSQL, and its client library libpq.so.5 is missing; install the package "
        "libpq5",
        true};
  char* why = nullptr;  // libpq's error message; never shown, because it may quote the password
  PQconninfoOption* const options = is_plain(url_) ? libpq()->PQconninfoParse(url_.c_str(), &why) : nullptr;
  bool is_valid = options != nullptr;
  for (const auto* each = options; each != nullptr && each->keyword != nullptr; ++each)
    if (each->keyword == std::string_view("port") && each->val != nullptr)
      is_valid = std::string_view(each->val).find_first_not_of("0123456789,") == std::string_view::npos;
  libpq()->PQconninfoFree(options);
  libpq()->PQfreemem(why);
  if (is_valid) return {};
  return Failure{
      "state.store is neither file:/path nor a valid URL of PostgreSQL; write "
      "postgres://user@host/database?passfile=/path, with special characters as %XX",
      true};
}

bool PgConnection::connect() {
  // The URL comes last, so its parameters override these defaults.
  const char* const names[] = {"connect_timeout",           "tcp_user_timeout", "keepalives_idle",
                               "keepalives_interval",       "keepalives_count", "target_session_attrs",
                               "fallback_application_name", "dbname",           nullptr};
  const char* const values[] = {"2", "3000", "10", "1", "3", "read-write", "ringside", url_.c_str(), nullptr};
  prepared_.clear();
  connection_.reset();  // closed first, because the server may allow few connections
  connection_.reset(libpq()->PQconnectdbParams(names, values, 1));
  if (libpq()->PQstatus(connection_.get()) != CONNECTION_OK) {
    fail_lost();
    return false;
  }
  libpq()->PQsetNoticeProcessor(connection_.get(), ignore_notice, nullptr);  // keeps notices off stderr
  libpq()->PQsetnonblocking(connection_.get(), 1);
  return true;
}

// Reads pending input to detect a close by the server, so that the caller can reconnect before it sends.
bool PgConnection::is_open() {
  if (!connection_) return false;
  pollfd socket{libpq()->PQsocket(connection_.get()), POLLIN, 0};
  while (::poll(&socket, 1, 0) > 0)
    if (libpq()->PQconsumeInput(connection_.get()) == 0) {
      connection_.reset();
      return false;
    }
  return true;
}

// Cancelling the statement instead could make a commit visible that a synchronous standby has not received.
// The query ignores a server process that is waiting for its client, because that wait may never end.
bool PgConnection::await_abandoned() {
  for (int polls = 1; abandoned_ != 0; ++polls) {
    const PgRows rows = ask(
        R"(SELECT coalesce(wait_event_type || ' ' || wait_event, 'nothing') FROM pg_stat_activity
           WHERE pid = $1 AND usename = session_user AND state = 'active'
             AND wait_event_type IS DISTINCT FROM 'Client' AND pid <> pg_backend_pid())",
        PgParameters::of(abandoned_));
    if (!connection_) return false;
    if (!rows || rows.size() == 0) break;  // stop waiting if the query fails: not all servers support it
    if (polls == abandoned_polls) {
      const std::string waits = std::string(rows.text(0, 0));
      fail("", "an earlier statement still runs in the process " + std::to_string(abandoned_) +
                   " and waits for " + waits +
                   (waits.ends_with("SyncRep")
                        ? "; start the synchronous standby, or correct synchronous_standby_names"
                        : "; see pg_stat_activity and pg_locks"));
      return false;
    }
    std::this_thread::sleep_for(abandoned_pause);
  }
  abandoned_ = 0;
  return true;
}

bool PgConnection::may_be_of_row() const {
  return connection_ && !sqlstate_.empty() &&
         std::ranges::none_of(of_the_server,
                              [this](std::string_view each) { return sqlstate_.starts_with(each); });
}

PgRows PgConnection::ask(const std::string& sql, const PgParameters& parameters, const std::string& name) {
  if (!connection_) return {};  // the connection was lost earlier in this transaction
  PGconn* const to = connection_.get();
  const auto& [types, values, lengths, encoded] = parameters;
  const auto count = static_cast<int>(types.size());
  if (!name.empty() && !prepared_.contains(name)) {
    if (libpq()->PQsendPrepare(to, name.c_str(), sql.c_str(), count, types.data()) == 0) return fail_lost();
    if (!result()) return {};
    prepared_.insert(name);
  }
  const std::vector<int> formats(types.size(), 1);
  const int sent = name.empty() ? libpq()->PQsendQueryParams(to, sql.c_str(), count, types.data(),
                                                             values.data(), lengths.data(), formats.data(), 1)
                                : libpq()->PQsendQueryPrepared(to, name.c_str(), count, values.data(),
                                                               lengths.data(), formats.data(), 1);
  return sent != 0 ? result() : fail_lost();
}

// An autocommit statement sends its result before it commits. If the commit fails, an error follows as a
// second result (findings/libpq-result-before-failed-commit.sh). So the first error takes precedence.
PgRows PgConnection::result() {
  const auto is_success = [](const PgRows& each) {
    const auto status = libpq()->PQresultStatus(each.get());
    return status == PGRES_TUPLES_OK || status == PGRES_COMMAND_OK;
  };
  PgRows rows;
  for (;;) {
    if (!wait()) return {};
    PgRows next(libpq()->PQgetResult(connection_.get()));
    if (!next) break;
    if (!rows || is_success(rows)) rows = std::move(next);
  }
  if (is_success(rows)) return rows;
  const char* const sqlstate = libpq()->PQresultErrorField(rows.get(), PG_DIAG_SQLSTATE);
  const char* const message = libpq()->PQresultErrorField(rows.get(), PG_DIAG_MESSAGE_PRIMARY);
  if (sqlstate == nullptr || message == nullptr) return fail_lost();
  fail(sqlstate, message);
  // A server that has become a standby refuses writes. Disconnect, so that the next call finds the primary.
  if (sqlstate_ == "25006") connection_.reset();
  return {};
}

// Waits until the whole statement is sent and a result can be read.
bool PgConnection::wait() {
  for (;;) {
    const int unsent = libpq()->PQflush(connection_.get());
    if (unsent < 0) break;
    if (unsent == 0 && libpq()->PQisBusy(connection_.get()) == 0) return true;
    pollfd socket{libpq()->PQsocket(connection_.get()),
                  static_cast<short>(unsent > 0 ? POLLIN | POLLOUT : POLLIN), 0};
    const int ready = ::poll(&socket, 1, silence_ms);
    if (ready == 0) {
      fail("", "the server has not answered for 3 s");
      if (abandoned_ == 0) abandoned_ = libpq()->PQbackendPID(connection_.get());
      connection_.reset();
      return false;
    }
    if (ready > 0 && libpq()->PQconsumeInput(connection_.get()) == 0) break;
  }
  fail_lost();
  return false;
}

void PgConnection::fail(std::string_view sqlstate, std::string_view message) {
  sqlstate_ = sqlstate;
  message_ = one_sentence(message);
  failure_ = {"PostgreSQL: " + message_};
  const auto* const cause = std::ranges::find_if(causes, [&](const Cause& each) {
    return sqlstate.empty() ? !each.words.empty() && message.find(each.words) != message.npos
                            : each.sqlstate == sqlstate;
  });
  if (cause == std::end(causes)) return;
  failure_.text += "; " + std::string(cause->remedy);
  failure_.is_lasting = cause->is_lasting;
}

PgRows PgConnection::fail_lost() {
  fail("", libpq()->PQerrorMessage(connection_.get()));
  connection_.reset();
  return {};
}

std::string PgConnection::database() const {
  return "the database " + std::string(libpq()->PQdb(connection_.get())) + " at " +
         libpq()->PQhost(connection_.get());
}

}  // namespace ringside::store

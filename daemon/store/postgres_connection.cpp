// A libpq connection with pipelining and timeouts, and the translation of its errors. All connections to a
// server share an endpoint, whose generation is a counter that is raised to make them all reconnect, as after
// a failover.
#include "daemon/store/postgres_connection.hpp"

#include <poll.h>

#include <algorithm>
#include <boost/endian/conversion.hpp>
#include <cassert>
#include <chrono>
#include <cstring>
#include <thread>
#include <utility>

#include "daemon/base/text.hpp"

namespace ringside::store {
namespace {

constexpr Millis shortest_poll{1};
// How often to check for a new endpoint generation while the server is silent. Also the longest poll()
// timeout.
constexpr Millis generation_check_interval{250};
// The server is silent while it stores what it was sent, and one turn may commit 10,000 messages with 32 MiB.
constexpr Millis extra_time_per_mib{500}, extra_time_per_row{1};
constexpr int most_abandoned_polls = 20;
constexpr auto abandoned_poll_pause = std::chrono::milliseconds(100);
constexpr auto stalled_search_pause = std::chrono::seconds(1);

// By default, the server keeps the connections and locks of a vanished host for two hours. Keepalives detect
// such a host while the server is waiting for input, and tcp_user_timeout detects it while the server is
// sending.
constexpr const char* watch_client_sql =
    R"(SELECT set_config('tcp_keepalives_idle', '5', false), set_config('tcp_keepalives_interval', '1', false),
              set_config('tcp_keepalives_count', '5', false), set_config('tcp_user_timeout', '10000', false))";

// Terminates write transactions that have waited 10 s for their member to send something. TCP timeouts don't
// catch these if a pool or proxy is in between, or if the member is only paused, and
// idle_in_transaction_session_timeout doesn't apply within a round trip. A commit that is waiting for a
// standby isn't affected, because it has a different wait event. No privilege is needed, since any user may
// terminate its own sessions.
constexpr const char* end_stalled_sql =
    R"(SELECT pg_terminate_backend(pid) FROM pg_stat_activity
       WHERE datname = current_database() AND usename = session_user AND strpos(query, '/* ringside_member_') > 0
         AND backend_xid IS NOT NULL AND wait_event_type = 'Client' AND state_change < now() - interval '10 s')";

// Prefixes of the SQLSTATEs that blame the connection or the server (lack of resources, shutdown, ...).
// Any other SQLSTATE may be caused by a single row, because a trigger can raise it.
constexpr std::string_view server_error_sqlstates[] = {"08",    "0A", "25", "26", "40",
                                                       "42P05", "53", "57", "58", "XX000"};

// Maps errors to remedies. Statement errors are matched by SQLSTATE. libpq reports no SQLSTATE for a refused
// connection, so these errors are matched by their message text. A message in another language does not
// match, and is reported without a remedy.
struct KnownError {
  std::string_view sqlstate, words, remedy;
  bool is_permanent;
  bool lacks_connections = false;
};
constexpr std::string_view more_connections_remedy =
    "a member needs 3 connections to each server, so raise max_connections of the server, or use a pool";
constexpr std::string_view unknown_pool_remedy =
    "a pool seems to mix prepared statements of its clients; use its session mode, or PgBouncer";
static_assert(connections_per_server == 3);
constexpr KnownError known_errors[] = {
    {"53300", "too many", more_connections_remedy, false, true},
    {"", "connection slots are reserved", more_connections_remedy, false, true},
    {"", "max_client_conn", "a member needs 3 connections to each server, so raise this limit of the pool",
     false, true},
    {"", "unsupported startup parameter", "the pool does not pass it on, so set it by ALTER ROLE instead",
     true},
    {"26000", "", unknown_pool_remedy, false},
    {"42P05", "", unknown_pool_remedy, false},
    {"42P01", "", "the table was dropped or renamed, so restore it", false},
    {"28P01", "authentication failed",
     "correct the user in state.store, or the password in state.password_file or the passfile", true},
    {"", "no password supplied",
     "put the password in a file and set state.password_file; a passfile in state.store is ignored unless "
     "only this user can read it (mode 0600)",
     true},
    {"28000", "pg_hba.conf", "allow this host, user and database in the server's pg_hba.conf", true},
    {"42501", "permission denied",
     "let this user create tables in the schema and own them, or run `ringside state check STORE --write` as "
     "their "
     "owner and let this user read and write them",
     true},
    {"", "role \"", "create this user, or correct it in state.store", true},
    {"3D000", "database \"", "create this database, or correct it in state.store", true},
    {"3F000", "", "create the schema that the search_path names", true},
    {"25006", "read-only", "point state.store at the primary server, or list all servers of the cluster",
     false},
    {"55P03", "", "end the transaction that holds the lock (see pg_locks)", false},
    {"53100", "", "free some space on the server's disk", false},
    {"", "Connection refused", "start the server, or correct its address in state.store", false},
    {"", "No such file", "start the server, or correct its address in state.store", false},
    {"", "translate host name", "correct the server's name in state.store, or fix DNS", false},
    {"", "timeout expired", "check the server and the network in between", false},
    {"", "has not responded", "check the server and the network in between", false},
    {"", "closed the connection", "see the server's log", false},
};

// Joins the lines of a message (one for each server), and drops libpq's hints, which begin with a tab.
std::string one_sentence(std::string_view message) {
  std::string text;
  while (!message.empty()) {
    const auto line = take_until(message, '\n');
    if (!line.empty() && line.front() != '\t') text += (text.empty() ? "" : "; ") + std::string(line);
  }
  return text;
}

// The first SQL comment stops Pgpool-II from sending a read to a standby. It only works at the very start of
// the statement.
std::string tag_statement(const std::string& tag, const std::string& sql) {
  return "/*NO LOAD BALANCE*/ /* " + tag + " */ " + sql;
}

// Blocks until the login succeeds or fails. If `password` is empty, libpq looks one up itself.
PGconn* log_in(PgSettings settings, const std::string& password) {
  if (!password.empty()) settings["password"] = password;
  std::vector<const char*> names, values;
  for (const auto& [name, value] : settings) {
    names.push_back(name.c_str());
    values.push_back(value.c_str());
  }
  names.push_back(nullptr);
  return libpq()->PQconnectdbParams(names.data(), values.data(), 0);
}

void ignore_notice(void*, const char*) {}

// Writes a number in network byte order, and returns the position after it.
template <class Number>
char* put_number(char* to, auto number) {
  const Number big = boost::endian::native_to_big(static_cast<Number>(number));
  std::memcpy(to, &big, sizeof big);
  return to + sizeof big;
}

std::string_view text_or_bytes(const Parameter& cell) {
  const auto* const bytes = std::get_if<Bytes>(&cell);
  return bytes != nullptr ? bytes->view : std::get<std::string_view>(cell);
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
  if (const auto* text = std::get_if<std::string_view>(&value)) return append(pg_text, *text);
  if (const auto* bytes = std::get_if<Bytes>(&value)) return append(pg_bytes, bytes->view);
  put_number<std::int64_t>(encoded_.emplace_back(8, '\0').data(), std::get<std::int64_t>(value));
  append(pg_number, encoded_.back());
}

// The format of array_recv() in PostgreSQL: the number of dimensions, whether there are nulls, the type; for
// each dimension its size and its first index; then the elements.
void PgParameters::add_array(PgType element, PgType array, std::span<const Parameter> cells,
                             std::size_t step) {
  const std::array<std::size_t, 5> head{1, 1, element, (cells.size() + step - 1) / step, 1};
  rows_ = std::max(rows_, head[3]);
  std::size_t size = 4 * head.size();
  for (std::size_t i = 0; i < cells.size(); i += step)
    size += 4 + (element == pg_number ? 8 : text_or_bytes(cells[i]).size());
  std::string& out = encoded_.emplace_back(size, '\0');
  char* to = out.data();
  for (const std::size_t each : head) to = put_number<std::int32_t>(to, each);
  for (std::size_t i = 0; i < cells.size(); i += step) {
    if (element == pg_number) {
      to = put_number<std::int64_t>(put_number<std::int32_t>(to, 8), std::get<std::int64_t>(cells[i]));
      continue;
    }
    const std::string_view text = text_or_bytes(cells[i]);
    const bool is_null = element == pg_bytes && text.data() == nullptr;
    to = put_number<std::int32_t>(to, is_null ? -1 : std::ssize(text));
    to += text.copy(to, text.size());
  }
  append(array, out);
}

void PgParameters::add_column(std::span<const Parameter> cells, std::size_t step) {
  if (std::holds_alternative<Bytes>(cells.front())) return add_array(pg_bytes, pg_bytes_array, cells, step);
  if (std::holds_alternative<std::int64_t>(cells.front()))
    return add_array(pg_number, pg_number_array, cells, step);
  add_array(pg_text, pg_text_array, cells, step);
}

void PgParameters::add(std::span<const std::string> array) {
  add_array(pg_text, pg_text_array, std::vector<Parameter>(array.begin(), array.end()), 1);
}

void PgParameters::add(std::span<const std::int64_t> array) {
  add_array(pg_number, pg_number_array, std::vector<Parameter>(array.begin(), array.end()), 1);
}

std::int64_t PgRows::number(int row, int column) const {
  std::uint64_t number = 0;
  for (const char byte : text(row, column)) number = number << 8 | static_cast<unsigned char>(byte);
  return static_cast<std::int64_t>(number);
}

bool PgConnection::connect() {
  prepared_names_.clear();
  queued_commands_.clear();
  queued_bytes_ = queued_rows_ = 0;
  connection_.reset();  // closed first, because the server may allow few connections
  generation_ = endpoint_->generation();
  const auto settings = endpoint_->next_login();
  if (!settings) {
    record_failure("", {});
    failure_ = settings.error();
    return false;
  }
  for (const std::string& password : endpoint_->password()->candidates()) {
    connection_.reset(log_in(*settings, password));
    if (libpq()->PQstatus(connection_.get()) == CONNECTION_OK) {
      endpoint_->password()->note_success(password);
      break;
    }
    if (libpq()->PQconnectionUsedPassword(connection_.get()) == 0) break;
  }
  PGconn* const to = connection_.get();
  if (libpq()->PQstatus(to) != CONNECTION_OK) {
    record_lost_connection();
    endpoint_->record_refused_login(failure_);
    return false;
  }
  endpoint_->record_login(libpq()->PQhost(to), libpq()->PQport(to));
  libpq()->PQsetNoticeProcessor(to, ignore_notice, nullptr);  // keeps notices off stderr
  libpq()->PQsetnonblocking(to, 1);
  libpq()->PQenterPipelineMode(to);
  // Detect a connection pool: it reports a made-up process id at login.
  const PgRows process = ask("SELECT CAST(pg_backend_pid() AS bigint)");
  is_pooled_ = !process || process.number(0, 0) != libpq()->PQbackendPID(to);
  // Behind a pool, the settings would apply to the pool's own connection.
  if (!is_pooled_ && client_ == Client::member && !is_cockroach())
    return run_ignoring_error(watch_client_sql);
  return connection_ != nullptr;
}

// Reads pending input to detect a close by the server, so that the caller can reconnect before it sends.
bool PgConnection::is_open() {
  if (generation_ != endpoint_->generation()) connection_.reset();
  if (!connection_) return false;
  pollfd socket{libpq()->PQsocket(connection_.get()), POLLIN, 0};
  while (::poll(&socket, 1, 0) > 0)
    if (libpq()->PQconsumeInput(connection_.get()) == 0) {
      connection_.reset();
      return false;
    }
  return true;
}

// Only reads are cancelled, because cancelling a write could expose a commit that a synchronous standby
// hasn't received. The query ignores a server process that is waiting for its client, because that wait may
// never end.
bool PgConnection::await_abandoned_statement() {
  const Abandoned abandoned_before = abandoned_;
  for (int polls = 1; has_abandoned_statement(); ++polls) {
    const PgRows rows = ask(
        R"(SELECT coalesce(wait_event_type || ' ' || wait_event, 'nothing'), CAST(pid AS bigint),
             CASE WHEN $2 = 1 THEN pg_cancel_backend(pid) END
           FROM pg_stat_activity WHERE strpos(query, $1) > 0 AND usename = session_user AND state = 'active'
             AND wait_event_type IS DISTINCT FROM 'Client' AND pid <> pg_backend_pid())",
        PgParameters::of(tag_, abandoned_only_reads_ ? 1 : 0));
    if (!connection_) return false;
    if (!rows || rows.size() == 0) break;  // stop waiting if the query fails: not all servers support it
    if (polls == most_abandoned_polls) {
      const std::string waits = std::string(rows.text(0, 0));
      record_failure("", "an earlier statement is still running in process " +
                             std::to_string(rows.number(0, 1)) + " and waits for " + waits +
                             (waits.ends_with("SyncRep")
                                  ? "; start the synchronous standby, or correct synchronous_standby_names"
                                  : "; see pg_stat_activity and pg_locks"));
      return false;
    }
    std::this_thread::sleep_for(abandoned_poll_pause);
  }
  // This connection gets responses again, so it may have reached a new primary. Make the other connections
  // reconnect, because they may still point to the unresponsive server.
  if (abandoned_before == Abandoned::on_silence) generation_ = endpoint_->next_generation();
  abandoned_ = Abandoned::nothing;
  abandoned_only_reads_ = false;
  return true;
}

bool PgConnection::may_be_row_error() const {
  return connection_ && !sqlstate_.empty() &&
         std::ranges::none_of(server_error_sqlstates,
                              [this](std::string_view each) { return sqlstate_.starts_with(each); });
}

void PgConnection::record_queued_command(int sent, std::string prepared_sql) {
  queued_commands_.push_back(std::move(prepared_sql));
  if (sent == 0) record_lost_connection();
}

// If the connection was lost earlier in this transaction, results() reports that.
void PgConnection::send(const std::string& sql, const PgParameters& parameters) {
  if (!connection_) return;
  const auto& [types, values, lengths, encoded, rows] = parameters;
  const std::vector<int> formats(types.size(), 1);
  queued_bytes_ += parameters.bytes();
  queued_rows_ += rows;
  record_queued_command(libpq()->PQsendQueryParams(connection_.get(), tag_statement(tag_, sql).c_str(),
                                                   static_cast<int>(types.size()), types.data(),
                                                   values.data(), lengths.data(), formats.data(), 1));
}

void PgConnection::send_prepared(const std::string& sql, const PgParameters& parameters) {
  if (is_pooled_ || !connection_) return send(sql, parameters);
  const auto& [types, values, lengths, encoded, rows] = parameters;
  const auto count = static_cast<int>(types.size());
  const auto [prepared, is_new] = prepared_names_.try_emplace(sql);
  if (is_new) {
    prepared->second = tag_ + "_" + std::to_string(++prepared_name_count_);
    record_queued_command(libpq()->PQsendPrepare(connection_.get(), prepared->second.c_str(),
                                                 tag_statement(tag_, sql).c_str(), count, types.data()),
                          sql);
  }
  const std::vector<int> formats(types.size(), 1);
  queued_bytes_ += parameters.bytes();
  queued_rows_ += rows;
  if (connection_)
    record_queued_command(libpq()->PQsendQueryPrepared(connection_.get(), prepared->second.c_str(), count,
                                                       values.data(), lengths.data(), formats.data(), 1));
}

PgRows PgConnection::ask(const std::string& sql, const PgParameters& parameters) {
  send(sql, parameters);
  auto all = results();
  return all ? std::move(all->back()) : PgRows();
}

bool PgConnection::scan(const std::string& sql, const OnRows& on_rows) {
  assert(queued_commands_.empty());
  send(sql);
  if (connection_) libpq()->PQsetSingleRowMode(connection_.get());
  const auto rest = results(on_rows);
  return rest && on_rows(rest->back());
}

// Statements return their results before the transaction commits. If the commit then fails, the error arrives
// as an extra result (findings/libpq-result-before-failed-commit.sh). So an error anywhere takes precedence
// over the other results.
std::optional<std::vector<PgRows>> PgConnection::results(const OnRows& on_single_row) {
  const std::vector<std::string> queued = std::exchange(queued_commands_, {});
  if (!connection_) return std::nullopt;
  std::vector<PgRows> received;
  if (!receive_results(received, on_single_row)) {
    abandoned_ = std::max(abandoned_, Abandoned::on_error);
    return std::nullopt;
  }
  const auto error = std::ranges::find_if(received, [](const PgRows& each) {
    const auto status = libpq()->PQresultStatus(each.get());
    return status != PGRES_TUPLES_OK && status != PGRES_COMMAND_OK;
  });
  std::vector<PgRows> results;
  for (std::size_t i = 0; i < queued.size(); ++i) {
    if (std::cmp_greater_equal(i, error - received.begin()))
      prepared_names_.erase(queued[i]);
    else if (queued[i].empty())
      results.push_back(std::move(received[i]));
  }
  has_failed_ = false;
  if (error == received.end() && received.size() == queued.size()) return results;
  record_statement_error(error == received.end() ? nullptr : error->get());
  return std::nullopt;
}

// Records the error of a statement, and ends its transaction block.
void PgConnection::record_statement_error(const PGresult* error) {
  const char* const sqlstate = libpq()->PQresultErrorField(error, PG_DIAG_SQLSTATE);
  const char* const message = libpq()->PQresultErrorField(error, PG_DIAG_MESSAGE_PRIMARY);
  if (sqlstate == nullptr || message == nullptr) return record_lost_connection();
  // A server that has become a standby refuses writes. Disconnect, so that the next call finds the primary.
  if (sqlstate == std::string_view("25006")) connection_.reset();
  if (connection_ && libpq()->PQtransactionStatus(connection_.get()) == PQTRANS_INERROR &&
      !run_ignoring_error("ROLLBACK"))
    return;
  record_failure(sqlstate, message);
  if (!hit_lock_timeout() || is_cockroach() || Clock::now() < next_stalled_search_) return;
  next_stalled_search_ = Clock::now() + stalled_search_pause;
  static_cast<void>(
      run_ignoring_error(end_stalled_sql));  // if the connection is lost here, failure() says so
}

// Runs a statement and ignores its SQL error, either to preserve failure() or because a compatible server may
// not support the statement. Returns false if the connection is lost.
bool PgConnection::run_ignoring_error(const std::string& sql) {
  std::vector<PgRows> ignored;
  send(sql);
  queued_commands_.clear();
  return connection_ && receive_results(ignored);
}

// Reads the results of all queued commands. Returns false if the connection is lost. libpq ends the results
// of each command with a null, so two in a row mean that it expects nothing more.
bool PgConnection::receive_results(std::vector<PgRows>& into, const OnRows& on_single_row) {
  const Millis timeout = timeout_ +
                         extra_time_per_mib * static_cast<int>(std::exchange(queued_bytes_, 0) >> 20) +
                         extra_time_per_row * static_cast<int>(std::exchange(queued_rows_, 0));
  int nulls = libpq()->PQpipelineSync(connection_.get()) == 0 ? 2 : 0;
  while (nulls < 2) {
    if (!wait_for_result(timeout)) return false;
    PgRows next(libpq()->PQgetResult(connection_.get()));
    if (next && libpq()->PQresultStatus(next.get()) == PGRES_PIPELINE_SYNC) {
      endpoint_->record_round_trip(Clock::now());
      return true;
    }
    nulls = next ? 0 : nulls + 1;
    if (!next) continue;
    if (libpq()->PQresultStatus(next.get()) != PGRES_SINGLE_TUPLE) {
      into.push_back(std::move(next));
    } else if (!on_single_row(next)) {
      record_failure("", "the rest of a result was not read");
      connection_.reset();
      return false;
    }
  }
  record_lost_connection();
  return false;
}

// Waits until all statements are sent and a result can be read, or the server has been silent for `timeout`.
//
// A quiet socket does not mean that there is nothing to read. OpenSSL takes a whole TLS record of up to 16
// KiB off the socket, but PQconsumeInput() may have room for only 8 KiB of it, and libpq doesn't tell us that
// the rest is waiting. PostgreSQL's own records are small enough, but those of a TLS proxy are not. So we
// consume input after every poll, even one that timed out, and keep the polls short after any activity
// (decisions/0120). An unencrypted connection can't hide any input, so it is spared those extra wake-ups.
bool PgConnection::wait_for_result(Millis timeout) {
  PGconn* const to = connection_.get();
  const bool may_hide_input = libpq()->PQsslInUse(to) != 0 || libpq()->PQgssEncInUse(to) != 0;
  for (Millis silent{};;) {
    const int unsent = libpq()->PQflush(to);
    if (unsent < 0) break;
    if (unsent == 0 && libpq()->PQisBusy(to) == 0) return true;
    const bool is_outdated = silent >= generation_check_interval && generation_ != endpoint_->generation();
    if (silent < timeout && !is_outdated) {
      const Millis left = timeout - silent;
      const Millis pause = std::clamp(may_hide_input ? std::min(silent, left) : left, shortest_poll,
                                      generation_check_interval);
      pollfd socket{libpq()->PQsocket(to), static_cast<short>(unsent > 0 ? POLLIN | POLLOUT : POLLIN), 0};
      const int ready = ::poll(&socket, 1, static_cast<int>(pause.count()));
      silent = ready == 0 ? silent + pause : Millis();
      if (libpq()->PQconsumeInput(to) == 0) break;
      continue;
    }
    // If other connections still get responses, only this statement is stuck, and they needn't reconnect.
    if (generation_ == endpoint_->generation() &&
        endpoint_->last_round_trip() < Clock::now() - timeout_ / 2) {
      endpoint_->record_silent_host(libpq()->PQhost(to), libpq()->PQport(to));
      abandoned_ = Abandoned::on_silence;
    }
    record_failure("", "the server has not responded in time");
    connection_.reset();
    return false;
  }
  record_lost_connection();
  return false;
}

void PgConnection::record_failure(std::string_view sqlstate, std::string_view message) {
  has_failed_ = true;
  sqlstate_ = sqlstate;
  message_ = one_sentence(message);
  failure_ = {"PostgreSQL: " + message_};
  const auto* const cause = std::ranges::find_if(known_errors, [&](const KnownError& each) {
    return sqlstate.empty() ? !each.words.empty() && message.find(each.words) != message.npos
                            : each.sqlstate == sqlstate;
  });
  if (cause == std::end(known_errors)) return;
  failure_.text += "; " + std::string(cause->remedy);
  failure_.is_permanent = cause->is_permanent;
  failure_.lacks_connections = cause->lacks_connections;
}

void PgConnection::record_lost_connection() {
  record_failure("", libpq()->PQerrorMessage(connection_.get()));
  connection_.reset();
}

void PgConnection::refuse_standby() {
  record_failure(
      "",
      "a standby has served a read, so it may be stale; let the pool or proxy send all statements of "
      "ringside to the primary");
  connection_.reset();
}

void PgConnection::reject(std::string_view message) {
  if (ask("ROLLBACK")) record_failure("P0001", message);
}

bool PgConnection::is_postgres() const {
  const char* const version = libpq()->PQparameterStatus(connection_.get(), "server_version");
  return !is_cockroach() &&
         (version == nullptr || std::string_view(version).find("-YB-") == std::string_view::npos);
}

std::string PgConnection::database() const {
  return "the database " + std::string(libpq()->PQdb(connection_.get())) + " at " +
         libpq()->PQhost(connection_.get());
}

}  // namespace ringside::store

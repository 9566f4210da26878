// `ringside state import` reads an app's actors from Dapr's stores and writes them to a ringside store.
#include <algorithm>
#include <boost/asio/ip/tcp.hpp>
#include <map>
#include <optional>
#include <random>
#include <set>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/cli/http_client.hpp"
#include "daemon/cli/state.hpp"
#include "daemon/config/config.hpp"
#include "daemon/dapr/commands/commands.hpp"
#include "daemon/dapr/import.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/store/postgres_connection.hpp"

namespace ringside::dapr_commands {
namespace {

using namespace cli;

constexpr std::size_t rows_at_once = 500;
constexpr int postgres_page_rows = 1000;
constexpr auto source_timeout = std::chrono::seconds(10);

// A minimal Redis client (RESP, version 2), sufficient to read keys.
class Redis {
 public:
  explicit Redis(const Address& at) : at_(at) {
    stream_.expires_after(source_timeout);
    stream_.connect(at.host, std::to_string(at.port));
    if (!stream_)
      throw Stop(not_reachable, "no Redis at " + at.to_string() + ": " + stream_.error().message());
    // Turns off unitbuf, which would split a command into many writes that Nagle's algorithm delays by 40 ms.
    stream_.unsetf(std::ios::unitbuf);
    boost::system::error_code ignored;
    stream_.socket().set_option(boost::asio::ip::tcp::no_delay(true), ignored);
  }

  struct Reply {
    std::optional<std::string> text{};  // nullopt: nil
    std::vector<Reply> parts{};
    bool is_error = false;
  };
  // Sends one command, and waits for its reply.
  Reply ask(const std::vector<std::string>& words) {
    stream_.expires_after(source_timeout);
    stream_ << '*' << words.size() << "\r\n";
    for (const auto& word : words) stream_ << '$' << word.size() << "\r\n" << word << "\r\n";
    stream_.flush();
    return read(0);
  }

 private:
  static constexpr std::int64_t longest_text = 512 << 20;  // Redis's own limit for a string
  static constexpr int deepest_nesting = 8;

  [[nodiscard]] Stop connection_error(const std::string& how) const {
    return Stop(failed, "Redis at " + at_.to_string() + " " + how);
  }
  void expect_stream_open() const {
    if (!stream_.good())
      throw connection_error("closed the connection or timed out in the middle of a response");
  }
  void expect_protocol(bool holds) const {
    if (!holds) throw connection_error("does not speak the Redis protocol");
  }

  Reply read(int depth) {
    std::string line;
    std::getline(stream_, line);
    expect_stream_open();
    expect_protocol(line.size() >= 2 && line.back() == '\r' && depth < deepest_nesting);
    const char kind = line.front();
    const std::string rest = line.substr(1, line.size() - 2);
    if (kind == '+' || kind == ':' || kind == '-') return {.text = rest, .is_error = kind == '-'};
    const std::int64_t size = integer_or(rest, -2);
    expect_protocol((kind == '$' || kind == '*') && size >= -1 && size <= longest_text);
    Reply reply;
    if (kind == '*') {
      for (std::int64_t i = 0; i < size; ++i) reply.parts.push_back(read(depth + 1));
    } else if (size >= 0) {
      std::string& text = reply.text.emplace(static_cast<std::size_t>(size) + 2, '\0');  // + 2 for the CRLF
      stream_.read(text.data(), size + 2);
      expect_stream_open();
      expect_protocol(text.ends_with("\r\n"));
      text.resize(static_cast<std::size_t>(size));
    }
    return reply;
  }

  Address at_;
  boost::asio::ip::tcp::iostream stream_;
};

// The parts of a source address of the form HOST:PORT/PATH?passfile=FILE.
struct DaprStore {
  Address at;
  std::string path, password;
};

DaprStore parse_dapr_store(const Context& cli, std::string_view text, std::uint16_t port) {
  constexpr std::string_view option = "?passfile=";
  DaprStore source;
  if (const auto mark = text.find(option); mark != text.npos) {
    source.password = read_data(cli, "@" + std::string(text.substr(mark + option.size())));
    while (source.password.ends_with('\n')) source.password.pop_back();
    text = text.substr(0, mark);
  }
  if (text.find_first_of("@?") != text.npos)  // the error omits `text`, which may contain a password
    throw Stop(
        usage,
        "the source must be HOST:PORT/DB without a user; pass the password in a file with ?passfile=FILE");
  const auto slash = std::min(text.find('/'), text.size());
  const auto at = parse_address(text.substr(0, slash), port);
  if (!at) throw Stop(usage, quote(text) + ": " + at.error());
  source.at = *at;
  source.path = text.substr(std::min(slash + 1, text.size()));
  return source;
}

// Detects masters of a Redis Cluster that were not given as sources. Their keys would be missed, because each
// master lists only its own keys.
struct RedisMasters {
  std::map<std::string, std::string> addresses;  // each master's address, by its Redis node id
  // The node ids of the masters that were given as sources.
  std::set<std::string> read;

  void add_masters_known_to(Redis& redis, dapr::Import& import) {
    const auto nodes = redis.ask({"CLUSTER", "NODES"});
    if (nodes.is_error) {
      const auto about = redis.ask({"HELLO", "2"});  // unlike CLUSTER NODES, HELLO needs no permission
      if (std::ranges::any_of(about.parts, [](const auto& part) { return part.text == "cluster"; }))
        import.add_problem("Redis Cluster",
                           "it did not list its masters, so keys may be missing: " + *nodes.text);
      return;
    }
    constexpr std::size_t first_slot = 8;  // ID ADDRESS@PORT FLAGS MASTER PING PONG EPOCH LINK SLOT...
    for (const std::string& line : split(nodes.text.value_or(""), '\n')) {
      const auto words = split(line, ' ');
      if (words.size() <= first_slot) continue;
      addresses[words[0]] = words[1].substr(0, words[1].find('@'));
      if (words[2].find("myself") != std::string::npos) read.insert(words[0]);
    }
  }
  void report_missing(dapr::Import& import) const {
    for (const auto& [id, address] : addresses)
      if (!read.contains(id))
        import.add_problem(
            "Redis Cluster",
            "the keys of one of its masters were not read; add the source dapr-redis://" + address);
  }
};

// Dapr stores each value in the `data` field of a Redis hash or a RedisJSON document.
void read_redis_key(Redis& redis, const std::string& key, dapr::Import& import) {
  auto value = redis.ask({"HGET", key, "data"});
  if (value.is_error && value.text->starts_with("WRONGTYPE")) {
    const auto type = redis.ask({"TYPE", key});
    if (type.text == "ReJSON-RL")
      value = redis.ask({"JSON.GET", key, ".data"});
    else if (!type.is_error)
      return import.add_problem(
          key, "it has the type " + type.text.value_or("") + " in Redis, but Dapr stores values as hashes");
  }
  if (value.is_error) return import.add_problem(key, "Redis refused to read it: " + *value.text);
  const auto ttl_reply = redis.ask({"PTTL", key});
  constexpr std::int64_t no_expiry = -1, key_missing = -2, longest = std::int64_t{1} << 48;
  const std::int64_t millis = integer_or(ttl_reply.text.value_or(""), key_missing - 1);
  if (ttl_reply.is_error || millis < key_missing || millis > longest)
    return import.add_problem(key, "Redis returned an invalid TTL for it: " + ttl_reply.text.value_or(""));
  if (millis == key_missing)
    return import.add_row(key, {}, WallTime(Millis(1)));  // a past expiry makes add_row() skip the key
  if (!value.text)
    return import.add_problem(key, "it has no 'data' field, which is where Dapr stores the value");
  import.add_row(key, std::move(*value.text),
                 millis == no_expiry ? WallTime{} : net::wall_now() + Millis(millis));
}

void read_redis(const DaprStore& source, const std::string& app, RedisMasters& masters,
                dapr::Import& import) {
  Redis redis(source.at);
  const auto require = [&](const std::vector<std::string>& words) {
    auto reply = redis.ask(words);
    // The error for AUTH is not shown, because Redis may quote the command's arguments, which include the
    // password.
    if (reply.is_error && words.front() == "AUTH") throw Stop(failed, "Redis rejected the password");
    if (reply.is_error) throw Stop(failed, "Redis refused " + words.front() + ": " + *reply.text);
    return reply;
  };
  if (!source.password.empty()) require({"AUTH", source.password});
  if (!source.path.empty()) require({"SELECT", source.path});
  masters.add_masters_known_to(redis, import);
  for (std::string cursor = "0";;) {
    const auto page = require({"SCAN", cursor, "MATCH", "*||*", "COUNT", std::to_string(rows_at_once)});
    const auto has_text = [](const Redis::Reply& part) { return part.text && !part.is_error; };
    if (page.parts.size() != 2 || !has_text(page.parts[0]) ||
        !std::ranges::all_of(page.parts[1].parts, has_text))
      throw Stop(failed, "Redis did not return a page of keys");
    for (const auto& each : page.parts[1].parts)
      if (each.text->starts_with(app + "||") || each.text->starts_with("actors||"))
        read_redis_key(redis, *each.text, import);
    cursor = *page.parts[0].text;
    if (cursor == "0") return;
  }
}

// Returns the query for Dapr's state table. Version 1 of the schema stores values as JSON (binary values as
// base64), and version 2 stores them as bytes.
std::string select_rows_sql(bool is_version_2) {
  const std::string value = is_version_2 ? "value" : "convert_to(value::text, 'UTF8')";
  const std::string expires =
      std::string("nullif(") + (is_version_2 ? "expires_at" : "expiredate") + ", 'infinity')";
  return "SELECT key, " + value + ", coalesce((extract(epoch FROM " + expires + ") * 1000)::int8, 0), " +
         (is_version_2 ? "0::int8" : "isbinary::int::int8") +
         " FROM state WHERE starts_with(key, $1) AND key > $2 ORDER BY key LIMIT " +
         std::to_string(postgres_page_rows);
}

// Returns the row's value, or nullopt if the value is NULL, or is marked as binary but is not valid base64.
std::optional<std::string> value_in(const store::PgRows& rows, int row) {
  if (rows.is_null(row, 1)) return std::nullopt;
  const std::string_view text = rows.text(row, 1);
  if (rows.number(row, 3) == 0) return std::string(text);
  if (text.size() < 2 || text.front() != '"') return std::nullopt;
  return decode_base64(text.substr(1, text.size() - 2));
}

// Reads Dapr's state table in PostgreSQL (component state.postgresql, versions 1 and 2). `url` is a libpq
// connection URL.
void read_postgres(const std::string& url, const std::string& app, dapr::Import& import) {
  store::PgConnection connection(std::make_shared<store::PgEndpoint>(must(store::parse_url(url))));
  const auto checked = [&](auto result) {
    if (!result) throw Stop(failed, connection.failure().text);
    return result;
  };
  checked(connection.connect());
  // Makes a query fail if a row security policy would hide rows, so that none are skipped silently.
  if (!connection.is_cockroach()) checked(connection.ask("SET row_security = off"));
  const store::PgRows version = checked(connection.ask(
      "SELECT count(*)::int8 FROM information_schema.columns WHERE table_name = 'state' AND column_name = "
      "'expires_at'"));
  const std::string statement = select_rows_sql(version.number(0, 0) > 0);
  for (const std::string& prefix : {app + "||", std::string("actors||")})
    for (std::string key;;) {
      const auto parameters = store::PgParameters::of(prefix, key);
      const store::PgRows rows = checked(connection.ask(statement, parameters));
      for (int row = 0; row < rows.size(); ++row) {
        key = rows.text(row, 0);
        if (auto value = value_in(rows, row))
          import.add_row(key, std::move(*value), WallTime(Millis(rows.number(row, 2))));  // 0 means no expiry
        else
          import.add_problem(key, "its value is null, or is marked as binary but is not base64");
      }
      if (rows.size() < postgres_page_rows) break;
    }
}

// Imports one page of etcd keys. Returns the key at which the next page starts, an empty string after the
// last page, or nullopt if `body` is malformed.
std::optional<std::string> read_etcd_page(const std::string& body, const std::string& from,
                                          dapr::Import& import) try {
  const Json page = Json::parse(body);
  if (!page.contains("header") && !page.contains("count")) return std::nullopt;
  std::string next;
  for (const Json& each : page.value("kvs", Json::array())) {
    const auto key = decode_base64(each.value("key", "")), value = decode_base64(each.value("value", ""));
    if (!key || !value || *key < from) return std::nullopt;
    import.add_key(*key, *value);
    next = *key + '\0';
  }
  if (!page.value("more", false)) return std::string();
  return next.empty() ? std::nullopt : std::optional(next);
} catch (const Json::exception&) {
  return std::nullopt;
}

// Reads the scheduler's jobs and counters through etcd's JSON API, at the scheduler's --etcd-client-port.
void read_scheduler(const DaprStore& source, dapr::Import& import) {
  for (const std::string_view prefix : {dapr::counters_prefix, dapr::all_jobs_prefix}) {
    std::string end(prefix);
    ++end.back();
    for (std::string from(prefix); !from.empty();) {
      const Json question{{"key", encode_padded_base64(from)},
                          {"range_end", encode_padded_base64(end)},
                          {"limit", rows_at_once}};
      const auto response = fetch({source.at}, {"/v3/kv/range", "POST", question}, source_timeout);
      auto next = response.status == 200 ? read_etcd_page(response.body, from, import) : std::nullopt;
      if (!next)
        throw Stop(failed,
                   source.at.to_string() + " responded with status " + std::to_string(response.status) +
                       " instead of a complete page of etcd keys; use the scheduler's --etcd-client-port");
      from = std::move(*next);
    }
  }
}

constexpr std::string_view redis_scheme = "dapr-redis://", scheduler_scheme = "dapr-scheduler://",
                           postgres_scheme = "dapr-postgres://";

// Returns `ok`, or the exit code for a source that could not be read completely. The remaining sources are
// still read, so that one run shows all problems. Messages refer to sources by number, because an address may
// contain a password.
Exit read_sources(const Context& cli, std::span<const std::string> sources, const std::string& app,
                  dapr::Import& import) {
  Exit code = ok;
  RedisMasters masters;
  for (std::size_t i = 0; i < sources.size(); ++i) {
    const std::string_view from = sources[i];
    const std::string name = "source " + std::to_string(i + 1);
    try {
      if (from.starts_with(redis_scheme))
        read_redis(parse_dapr_store(cli, from.substr(redis_scheme.size()), 6379), app, masters, import);
      else if (from.starts_with(scheduler_scheme))
        read_scheduler(parse_dapr_store(cli, from.substr(scheduler_scheme.size()), 2379), import);
      else if (from.starts_with(postgres_scheme))
        read_postgres("postgres://" + std::string(from.substr(postgres_scheme.size())), app, import);
      else
        throw Stop(usage, name + " must begin with dapr-redis://, dapr-postgres:// or dapr-scheduler://");
    } catch (const Stop& stop) {
      if (stop.code() == usage) throw;
      import.add_problem(name, std::string("it could not be read completely: ") + stop.what());
      code = stop.code();
    }
  }
  masters.report_missing(import);
  return code;
}

void report_missing_sources(std::span<const std::string> sources, bool has_reminders, dapr::Import& import) {
  const auto is_scheduler = [](const std::string& source) { return source.starts_with(scheduler_scheme); };
  if (std::ranges::all_of(sources, is_scheduler))
    import.add_problem(
        "state", "no source has it; add dapr-redis://HOST:PORT/DB or dapr-postgres://USER@HOST/DATABASE");
  if (has_reminders && std::ranges::none_of(sources, is_scheduler))
    import.add_problem("reminders",
                       "Dapr keeps them in its scheduler; add dapr-scheduler://HOST:PORT, or --no-reminders "
                       "if the app has none");
}

std::int64_t value_max_of(const Context& cli) {
  const auto text = cli.get("--value-max");
  if (!text) return config::Config().state.value_max;
  const auto size = parse_size(*text);
  if (!size) throw Stop(usage, "--value-max: " + size.error());
  if (*size < 1 || *size > limits::state_value_max)
    throw Stop(usage, "--value-max must be from 1 to " + print_size(limits::state_value_max) +
                          ", like state.value_max");
  return *size;
}

// Returns the target store's current rows for the actors' keys, without their values. If `replaces` is false
// and any of the keys already has state, adds each such key to `import` as a problem and returns nullopt.
std::optional<std::vector<keys::Row>> read_versions(store::Store& target, dapr::Import& import,
                                                    bool replaces) {
  std::vector<std::string_view> names;
  for (const auto& [key, document] : import.documents()) names.push_back(key);
  const WallTime now = time_of(target);
  std::vector<keys::Row> versions;
  bool has_no_conflict = true;
  for (std::size_t from = 0; from < names.size(); from += rows_at_once)
    for (const keys::Row& row :
         must(target.read(std::span(names).subspan(from, std::min(rows_at_once, names.size() - from))))) {
      if (has_state(row, now) && !replaces) {
        import.add_problem(names[versions.size()],
                           "the target already has state for this key; use --replace to overwrite it");
        has_no_conflict = false;
      }
      versions.push_back({.version = row.version,
                          .value = nullptr,
                          .parts = row.parts,
                          .generation = row.generation,
                          .calls = row.calls});
    }
  return has_no_conflict ? std::optional(std::move(versions)) : std::nullopt;
}

void write_actors(store::Store& target, const dapr::Import& import, std::span<const keys::Row> versions) {
  const WallTime now = time_of(target);
  Rng rng(std::random_device{}());
  std::vector<keys::Write> writes;
  auto was = versions.begin();
  try {
    for (const auto& [key, imported] : import.documents()) {
      dapr::Document document = imported;
      // A random stamp (the version of an actor's state) keeps actors that cached an earlier import from
      // overwriting this one.
      if (document.stamp != 0) document.stamp = rng.next() | 1;
      const dapr::Reminder* const next = document.next_reminder();
      const Millis lifetime = document.lifetime(now);
      const keys::Version version = was->version.next(rng);
      writes.push_back({.key = key,
                        .row = {.version = version,
                                .value = keys::Value::make(dapr::encode(document), dapr::document_type),
                                .expires = lifetime == Millis::zero() ? WallTime{} : now + lifetime,
                                .alarm = next == nullptr ? WallTime{} : next->due(),
                                .generation = was->generation,
                                .value_version = version,
                                .calls = was->calls},
                        .was = was->version,
                        .had = was->parts});
      if (++was == versions.end() || writes.size() == rows_at_once)
        write_all(target, std::exchange(writes, {}), now);
    }
  } catch (const Stop& stop) {
    throw Stop(stop.code(),
               std::string(stop.what()) +
                   "; only some of the actors may have been copied, so run the import again with --replace");
  }
  must(target.maintain(now, ring::all_slices));
}

}  // namespace

void import_actors(const Context& cli) {
  const auto& words = cli.words;
  const auto app = cli.get("--dapr-app");
  if (words.size() < 3 || !app)
    throw Stop(usage, "usage: ringside state import SOURCE... STORE --dapr-app ID [--write]");
  check_store_name(words.back());
  const std::int64_t value_max = value_max_of(cli);
  const auto sources = std::span(words).subspan(1, words.size() - 2);
  dapr::Import import(*app, net::wall_now());
  const Exit sources_exit_code = read_sources(cli, sources, *app, import);
  report_missing_sources(sources, !cli.has("--no-reminders"), import);
  import.finish(value_max);

  const auto counts = import.counts();
  const std::string actors = plural(import.documents().size(), "actor");
  cli.err << actors << " of " << *app << ": " << plural(counts.values, "value") << ", "
          << plural(counts.reminders, "reminder") << "\n";
  if (counts.expired > 0) cli.err << "left out: " << counts.expired << " that have expired\n";
  // Prints the problems not printed yet. Called after each step, because the next step may throw.
  std::set<std::string> printed;
  const auto print_problems = [&] {
    for (const std::string& problem : import.problems())
      if (printed.insert(problem).second) cli.err << "problem: " << printable(problem) << "\n";
  };
  const auto stop = [&](Exit code, const std::string& outcome) {
    return Stop(code, plural(import.problems().size(), "problem") + "; " + outcome);
  };
  print_problems();
  if (sources_exit_code != ok) throw stop(sources_exit_code, "nothing was written");
  if (!printed.empty() && !(cli.has("--write") && cli.has("--incomplete")))
    throw stop(failed,
               "nothing was written; use --write --incomplete to copy everything that can be imported");
  if (!cli.has("--write")) {
    cli.err << "nothing was written; use --write to copy them\n";
    return;
  }
  const auto target = open_store(cli, words.back());
  const auto versions = read_versions(*target, import, cli.has("--replace"));
  print_problems();
  if (!versions) throw stop(failed, "nothing was written");
  write_actors(*target, import, *versions);
  if (!printed.empty()) throw stop(failed, "copied " + actors + " anyway");
  cli.err << "copied " << actors << "\n";
}

}  // namespace ringside::dapr_commands

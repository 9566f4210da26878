#include "daemon/cli/state_import.hpp"

#include <algorithm>
#include <boost/asio/ip/tcp.hpp>
#include <map>
#include <optional>
#include <random>
#include <set>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/cli/api_client.hpp"
#include "daemon/cli/http_client.hpp"
#include "daemon/config/config.hpp"
#include "daemon/dapr/import.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/store/dapr_rows.hpp"

namespace ringside::cli {
namespace {

constexpr std::size_t rows_at_once = 500;
constexpr auto source_time = std::chrono::seconds(10);

std::int64_t integer_or(std::string_view text, std::int64_t otherwise) {
  const auto number = parse_integer(text);
  return number ? *number : otherwise;
}

// A minimal Redis client (RESP, version 2), sufficient to read keys.
class Redis {
 public:
  explicit Redis(const Address& at) : at_(at) {
    stream_.expires_after(source_time);
    stream_.connect(at.host, std::to_string(at.port));
    if (!stream_)
      throw Stop(not_reachable, "no Redis at " + at.to_string() + ": " + stream_.error().message());
    // Otherwise a command is sent in many writes, and Nagle's algorithm delays each command by 40 ms.
    stream_.unsetf(std::ios::unitbuf);
    boost::system::error_code ignored;
    stream_.socket().set_option(boost::asio::ip::tcp::no_delay(true), ignored);
  }

  struct Reply {
    std::optional<std::string> text{};  // nullopt: nil
    std::vector<Reply> parts{};
    bool is_error = false;
  };
  Reply ask(const std::vector<std::string>& words) {
    stream_.expires_after(source_time);
    stream_ << '*' << words.size() << "\r\n";
    for (const auto& word : words) stream_ << '$' << word.size() << "\r\n" << word << "\r\n";
    stream_.flush();
    return read(0);
  }

 private:
  static constexpr std::int64_t longest_text = 512 << 20;  // as in Redis
  static constexpr int deepest = 8;

  [[nodiscard]] Stop broken(const std::string& how) const {
    return {failed, "Redis at " + at_.to_string() + " " + how};
  }
  void expect_more() const {
    if (!stream_.good()) throw broken("ended the connection or fell silent before the end of a reply");
  }
  void expect_protocol(bool holds) const {
    if (!holds) throw broken("does not answer in the protocol of Redis");
  }

  Reply read(int depth) {
    std::string line;
    std::getline(stream_, line);
    expect_more();
    expect_protocol(line.size() >= 2 && line.back() == '\r' && depth < deepest);
    const char kind = line.front();
    const std::string rest = line.substr(1, line.size() - 2);
    if (kind == '+' || kind == ':' || kind == '-') return {.text = rest, .is_error = kind == '-'};
    const std::int64_t size = integer_or(rest, -2);
    expect_protocol((kind == '$' || kind == '*') && size >= -1 && size <= longest_text);
    Reply reply;
    if (kind == '*') {
      for (std::int64_t i = 0; i < size; ++i) reply.parts.push_back(read(depth + 1));
    } else if (size >= 0) {
      std::string& text = reply.text.emplace(static_cast<std::size_t>(size) + 2, '\0');  // a line end follows
      stream_.read(text.data(), size + 2);
      expect_more();
      expect_protocol(text.ends_with("\r\n"));
      text.resize(static_cast<std::size_t>(size));
    }
    return reply;
  }

  Address at_;
  boost::asio::ip::tcp::iostream stream_;
};

// HOST:PORT/REST?passfile=FILE
struct DaprStore {
  Address at;
  std::string path, password;
};

DaprStore parse_dapr_store(Terminal& terminal, std::string_view text, std::uint16_t port) {
  constexpr std::string_view option = "?passfile=";
  DaprStore source;
  if (const auto mark = text.find(option); mark != text.npos) {
    source.password = read_data(terminal, "@" + std::string(text.substr(mark + option.size())));
    while (source.password.ends_with('\n')) source.password.pop_back();
    text = text.substr(0, mark);
  }
  if (text.find_first_of("@?") != text.npos)  // not quoted in the error: it may contain a password
    throw Stop(usage,
               "a source is HOST:PORT/DB without a user; name a file with the password by ?passfile=FILE");
  const auto slash = std::min(text.find('/'), text.size());
  const auto at = parse_address(text.substr(0, slash), port);
  if (!at) throw Stop(usage, quote(text) + ": " + at.error());
  source.at = *at;
  source.path = text.substr(std::min(slash + 1, text.size()));
  return source;
}

// Each master of a Redis Cluster lists its own keys only, so each has to be a source.
class RedisMasters {
 public:
  void note(Redis& redis, dapr::Import& import) {
    const auto nodes = redis.ask({"CLUSTER", "NODES"});
    if (nodes.is_error) {
      const auto about = redis.ask({"HELLO", "2"});  // allowed for every user
      if (std::ranges::any_of(about.parts, [](const auto& part) { return part.text == "cluster"; }))
        import.add_problem("Redis Cluster",
                           "it does not name its masters, so keys may be missing: " + *nodes.text);
      return;
    }
    constexpr std::size_t first_slot = 8;  // ID ADDRESS@PORT FLAGS MASTER PING PONG EPOCH LINK SLOT...
    for (const std::string& line : split(nodes.text.value_or(""), '\n')) {
      const auto words = split(line, ' ');
      if (words.size() <= first_slot) continue;
      addresses_[words[0]] = words[1].substr(0, words[1].find('@'));
      if (words[2].find("myself") != std::string::npos) read_.insert(words[0]);
    }
  }
  void report_missing(dapr::Import& import) const {
    for (const auto& [id, address] : addresses_)
      if (!read_.contains(id))
        import.add_problem(
            "Redis Cluster",
            "the keys of one of its masters were not read; add the source dapr-redis://" + address);
  }

 private:
  std::map<std::string, std::string> addresses_;  // by id
  std::set<std::string> read_;
};

// Dapr keeps a value in the field `data` of a hash, or of a document of RedisJSON.
void read_redis_key(Redis& redis, const std::string& key, dapr::Import& import) {
  auto value = redis.ask({"HGET", key, "data"});
  if (value.is_error && value.text->starts_with("WRONGTYPE")) {
    const auto type = redis.ask({"TYPE", key});
    if (type.text == "ReJSON-RL")
      value = redis.ask({"JSON.GET", key, ".data"});
    else if (!type.is_error)
      return import.add_problem(
          key, "it has the type " + type.text.value_or("") + " in Redis, and Dapr's values are hashes");
  }
  if (value.is_error) return import.add_problem(key, "Redis refuses to read it: " + *value.text);
  const auto left = redis.ask({"PTTL", key});
  constexpr std::int64_t for_ever = -1, gone = -2, longest = std::int64_t{1} << 48;
  const std::int64_t millis = integer_or(left.text.value_or(""), gone - 1);
  if (left.is_error || millis < gone || millis > longest)
    return import.add_problem(key, "Redis gives no usable time to live for it: " + left.text.value_or(""));
  if (millis == gone)
    return import.add_row(key, {}, WallTime(Millis(1)));  // it has expired since it was listed
  if (!value.text) return import.add_problem(key, "it has no field 'data', in which Dapr keeps a value");
  import.add_row(key, std::move(*value.text),
                 millis == for_ever ? WallTime{} : net::wall_now() + Millis(millis));
}

void read_redis(const DaprStore& source, const std::string& app, RedisMasters& masters,
                dapr::Import& import) {
  Redis redis(source.at);
  const auto must = [&](const std::vector<std::string>& words) {
    auto reply = redis.ask(words);
    // The error for a command that Redis does not know quotes its arguments.
    if (reply.is_error && words.front() == "AUTH") throw Stop(failed, "Redis refuses the password");
    if (reply.is_error) throw Stop(failed, "Redis refuses " + words.front() + ": " + *reply.text);
    return reply;
  };
  if (!source.password.empty()) must({"AUTH", source.password});
  if (!source.path.empty()) must({"SELECT", source.path});
  masters.note(redis, import);
  for (std::string cursor = "0";;) {
    const auto page = must({"SCAN", cursor, "MATCH", "*||*", "COUNT", std::to_string(rows_at_once)});
    const auto has_text = [](const Redis::Reply& part) { return part.text && !part.is_error; };
    if (page.parts.size() != 2 || !has_text(page.parts[0]) ||
        !std::ranges::all_of(page.parts[1].parts, has_text))
      throw Stop(failed, "Redis gives no page of keys");
    for (const auto& each : page.parts[1].parts)
      if (each.text->starts_with(app + "||") || each.text->starts_with("actors||"))
        read_redis_key(redis, *each.text, import);
    cursor = *page.parts[0].text;
    if (cursor == "0") return;
  }
}

void read_postgres(const std::string& url, const std::string& app, dapr::Import& import) {
  for (const std::string& prefix : {app + "||", std::string("actors||")}) {
    const auto done = store::read_dapr_rows(url, prefix, [&import](store::DaprRow row) {
      if (!row.value)
        return import.add_problem(row.key, "its value is null, or is marked as binary and is no base64");
      import.add_row(row.key, std::move(*row.value), row.expires);
    });
    if (!done) throw Stop(failed, done.error().text);
  }
}

// Returns the first key of the next page; empty: last page; nullopt: not a valid etcd page from `from` on.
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

// Uses etcd's JSON API. Its port is --etcd-client-port of Dapr's scheduler.
void read_scheduler(const DaprStore& source, dapr::Import& import) {
  for (const std::string_view prefix : {dapr::counters_prefix, dapr::all_jobs_prefix}) {
    std::string end(prefix);
    ++end.back();
    for (std::string from(prefix); !from.empty();) {
      const Json question{{"key", encode_padded_base64(from)},
                          {"range_end", encode_padded_base64(end)},
                          {"limit", rows_at_once}};
      const auto response = fetch_or_stop(
          {source.at},
          {.method = "POST", .target = "/v3/kv/range", .body = question.dump(), .has_body = true},
          source_time);
      auto next = response.status == 200 ? read_etcd_page(response.body, from, import) : std::nullopt;
      if (!next)
        throw Stop(failed,
                   source.at.to_string() + " answers with status " + std::to_string(response.status) +
                       " and no complete page of etcd's keys; name the scheduler's --etcd-client-port");
      from = std::move(*next);
    }
  }
}

constexpr std::string_view redis_scheme = "dapr-redis://", scheduler_scheme = "dapr-scheduler://",
                           postgres_scheme = "dapr-postgres://";

// Returns `ok`, or the exit code of a source that could not be read completely. The others are still read, so
// that one run shows all problems. Sources are named by number, because an address may contain a password.
Exit read_sources(Terminal& terminal, std::span<const std::string> sources, const std::string& app,
                  dapr::Import& import) {
  Exit code = ok;
  RedisMasters masters;
  for (std::size_t i = 0; i < sources.size(); ++i) {
    const std::string_view from = sources[i];
    const std::string name = "source " + std::to_string(i + 1);
    try {
      if (from.starts_with(redis_scheme))
        read_redis(parse_dapr_store(terminal, from.substr(redis_scheme.size()), 6379), app, masters, import);
      else if (from.starts_with(scheduler_scheme))
        read_scheduler(parse_dapr_store(terminal, from.substr(scheduler_scheme.size()), 2379), import);
      else if (from.starts_with(postgres_scheme))
        read_postgres("postgres://" + std::string(from.substr(postgres_scheme.size())), app, import);
      else
        throw Stop(usage,
                   name + " begins with none of dapr-redis://, dapr-postgres:// and dapr-scheduler://");
    } catch (const Stop& stop) {
      if (stop.code() == usage) throw;
      import.add_problem(name, std::string("it was not read to its end: ") + stop.what());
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

std::int64_t value_max_of(const Arguments& arguments) {
  const auto text = arguments.get("--value-max");
  if (!text) return config::Config().state.value_max;
  const auto size = parse_size(*text);
  if (!size) throw Stop(usage, "--value-max: " + size.error());
  if (*size < 1 || *size > limits::state_value_max)
    throw Stop(usage,
               "--value-max is from 1 to " + print_size(limits::state_value_max) + ", as state.value_max is");
  return *size;
}

// The store that gets the actors.
class ImportTarget {
 public:
  explicit ImportTarget(const std::string& where) : store_(open_store(where)) {}

  // Call before write(). Returns false, and adds problems, if existing state would be overwritten.
  bool takes(dapr::Import& import, bool replaces) {
    bool is_free = true;
    for (const auto& [key, document] : import.documents()) keys_.push_back(key);
    const WallTime now = net::wall_now();
    for (std::size_t from = 0; from < keys_.size(); from += rows_at_once) {
      const auto rows =
          store_->read(std::span(keys_).subspan(from, std::min(rows_at_once, keys_.size() - from)));
      if (!rows) throw Stop(failed, rows.error().text);
      for (const state::Row& row : *rows) {
        if ((row.value_at(now) != nullptr || row.alarm != WallTime{}) && !replaces) {
          import.add_problem(keys_[versions_.size()],
                             "the target has state for the key already; --replace replaces it");
          is_free = false;
        }
        versions_.push_back(row.version);
      }
    }
    return is_free;
  }

  void write(const dapr::Import& import) {
    const WallTime now = net::wall_now();
    Rng rng(std::random_device{}());
    std::vector<state::Write> writes;
    auto was = versions_.begin();
    for (const auto& [key, imported] : import.documents()) {
      dapr::Document document = imported;
      // An instance that has read an earlier import must not be able to save over this one.
      if (document.stamp != 0) document.stamp = rng.next() | 1;
      const dapr::Reminder* const next = document.next_reminder();
      const Millis lifetime = document.lifetime(now);
      writes.push_back({.key = key,
                        .row = {.version = was->next(rng),
                                .value = std::make_shared<const state::Value>(
                                    state::Value{dapr::encode(document), std::string(dapr::document_type)}),
                                .expires = lifetime == Millis::zero() ? WallTime{} : now + lifetime,
                                .alarm = next == nullptr ? WallTime{} : next->due()},
                        .was = *was});
      if (++was == versions_.end() || writes.size() == rows_at_once) write(std::exchange(writes, {}), now);
    }
    if (const auto safe = store_->maintain(now); !safe) throw Stop(failed, safe.error().text);
  }

 private:
  void write(const std::vector<state::Write>& writes, WallTime now) {
    try {
      write_all(*store_, writes, now);
    } catch (const Stop& stop) {
      throw Stop(
          stop.code(),
          std::string(stop.what()) +
              "; only some of the actors may have been copied, so run the import again with --replace");
    }
  }

  std::unique_ptr<store::Store> store_;
  std::vector<std::string_view> keys_;    // of the import's documents
  std::vector<state::Version> versions_;  // their current versions in the store
};

}  // namespace

int import_state(Terminal& terminal, const Arguments& arguments) {
  const auto& words = arguments.words;
  const auto app = arguments.get("--dapr-app");
  if (words.size() < 3 || !app)
    throw Stop(usage, "usage: ringside state import SOURCE... STORE --dapr-app ID [--write]");
  check_store_name(words.back());
  const std::int64_t value_max = value_max_of(arguments);
  const auto sources = std::span(words).subspan(1, words.size() - 2);
  dapr::Import import(*app, net::wall_now());
  const Exit of_sources = read_sources(terminal, sources, *app, import);
  report_missing_sources(sources, !arguments.has("--no-reminders"), import);
  import.finish(value_max);

  const auto counts = import.counts();
  const std::string actors = plural(import.documents().size(), "actor");
  terminal.err << actors << " of " << *app << ": " << plural(counts.values, "value") << ", "
               << plural(counts.reminders, "reminder") << "\n";
  if (counts.expired > 0) terminal.err << "left out: " << counts.expired << " that are over\n";
  // Problems are printed before each next step, because that step may end the command.
  std::set<std::string> printed;
  const auto print_problems = [&] {
    for (const std::string& problem : import.problems())
      if (printed.insert(problem).second) terminal.err << "problem: " << printable(problem) << "\n";
  };
  const auto stop = [&](Exit code, const std::string& outcome) {
    return Stop(code, plural(import.problems().size(), "problem") + "; " + outcome);
  };
  print_problems();
  if (of_sources != ok) throw stop(of_sources, "nothing was written");
  if (!printed.empty() && !(arguments.has("--write") && arguments.has("--incomplete")))
    throw stop(failed, "nothing was written; --write --incomplete copies what can be taken over");
  if (!arguments.has("--write")) {
    terminal.err << "nothing was written; --write copies them\n";
    return ok;
  }
  ImportTarget target(words.back());
  const bool takes = target.takes(import, arguments.has("--replace"));
  print_problems();
  if (!takes) throw stop(failed, "nothing was written");
  target.write(import);
  if (!printed.empty()) throw stop(failed, "copied " + actors + " all the same");
  terminal.err << "copied " << actors << "\n";
  return ok;
}

}  // namespace ringside::cli

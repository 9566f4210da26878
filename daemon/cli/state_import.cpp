#include "daemon/cli/state_import.hpp"

#include <boost/asio/ip/tcp.hpp>
#include <charconv>
#include <nlohmann/json.hpp>
#include <optional>
#include <random>

#include "daemon/base/text.hpp"
#include "daemon/cli/api_client.hpp"
#include "daemon/cli/http_client.hpp"
#include "daemon/dapr/import.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/store/dapr_rows.hpp"

namespace ringside::cli {
namespace {

using Json = nlohmann::ordered_json;
constexpr int rows_at_once = 500;
constexpr auto source_time = std::chrono::seconds(10);

// What of Redis's protocol (RESP, version 2) is needed to read keys.
class Redis {
 public:
  explicit Redis(const Address& at) : at_(at) {
    stream_.expires_after(source_time);
    stream_.connect(at.host, std::to_string(at.port));
    if (!stream_)
      throw Stop(not_reachable, "no Redis at " + at.to_string() + ": " + stream_.error().message());
  }

  struct Reply {
    std::optional<std::string> text{};  // none: nil
    std::vector<Reply> parts{};
    bool is_error = false;
  };
  Reply ask(const std::vector<std::string>& words) {
    stream_.expires_after(source_time);
    stream_ << '*' << words.size() << "\r\n";
    for (const auto& word : words) stream_ << '$' << word.size() << "\r\n" << word << "\r\n";
    stream_.flush();
    return read();
  }

 private:
  Reply read() {
    std::string line;
    std::getline(stream_, line);
    if (!stream_ || line.size() < 2)
      throw Stop(failed, "Redis at " + at_.to_string() + " ended the connection");
    line.pop_back();
    const std::string rest = line.substr(1);
    std::int64_t size = 0;
    std::from_chars(rest.data(), rest.data() + rest.size(), size);
    switch (line.front()) {
      case '$': {
        if (size < 0) return {};
        std::string text(static_cast<std::size_t>(size) + 2, '\0');  // a line end follows
        stream_.read(text.data(), size + 2);
        text.resize(static_cast<std::size_t>(size));
        return {.text = std::move(text)};
      }
      case '*': {
        Reply all;
        for (std::int64_t i = 0; i < size; ++i) all.parts.push_back(read());
        return all;
      }
      default: return {.text = rest, .is_error = line.front() == '-'};
    }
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
  const auto slash = std::min(text.find('/'), text.size());
  const auto at = parse_address(text.substr(0, slash), port);
  if (!at) throw Stop(usage, quote(text) + ": " + at.error());
  source.at = *at;
  source.path = text.substr(std::min(slash + 1, text.size()));
  return source;
}

void read_redis(const DaprStore& source, const std::string& app, dapr::Import& import) {
  Redis redis(source.at);
  const auto must = [&](const std::vector<std::string>& words) {
    auto reply = redis.ask(words);
    if (reply.is_error) throw Stop(failed, "Redis refuses " + words.front() + ": " + reply.text.value_or(""));
    return reply;
  };
  if (!source.password.empty()) must({"AUTH", source.password});
  if (!source.path.empty()) must({"SELECT", source.path});
  for (std::string cursor = "0";;) {
    const auto page = must({"SCAN", cursor, "MATCH", "*||*", "COUNT", std::to_string(rows_at_once)});
    if (page.parts.size() != 2) throw Stop(failed, "Redis gives no page of keys");
    for (const auto& each : page.parts[1].parts) {
      const std::string& key = each.text.value();
      if (!key.starts_with(app + "||") && !key.starts_with("actors||")) continue;
      auto value = redis.ask({"HGET", key, "data"});
      if (value.is_error) value = redis.ask({"JSON.GET", key, ".data"});
      if (value.is_error || !value.text) continue;  // it has expired, or is no value of Dapr
      const std::string left = must({"PTTL", key}).text.value_or("-1");
      std::int64_t millis = -1;
      std::from_chars(left.data(), left.data() + left.size(), millis);
      import.add_row(key, std::move(*value.text), millis < 0 ? WallTime{} : net::wall_now() + Millis(millis));
    }
    cursor = page.parts[0].text.value_or("0");
    if (cursor == "0") return;
  }
}

void read_postgres(const std::string& url, const std::string& app, dapr::Import& import) {
  for (const std::string& prefix : {app + "||", std::string("actors||")}) {
    const auto done = store::read_dapr_rows(url, prefix, [&import](store::DaprRow row) {
      import.add_row(row.key, std::move(row.value), row.expires);
    });
    if (!done) throw Stop(failed, done.error().text);
  }
}

// etcd answers in JSON, too. Its port is --etcd-client-port of Dapr's scheduler.
void read_scheduler(const DaprStore& source, dapr::Import& import) {
  for (const std::string_view prefix : {dapr::counters_prefix, dapr::jobs_prefix}) {
    std::string end(prefix);
    ++end.back();
    for (std::string from(prefix);;) {
      const Json question{{"key", encode_padded_base64(from)},
                          {"range_end", encode_padded_base64(end)},
                          {"limit", rows_at_once}};
      const auto response =
          fetch({source.at},
                {.method = "POST", .target = "/v3/kv/range", .body = question.dump(), .has_body = true},
                source_time);
      if (!response) throw stop_for(response.error());
      const Json page = Json::parse(response->body, nullptr, false);
      if (response->status != 200 || !page.is_object())
        throw Stop(failed, "the etcd at " + source.at.to_string() + " refuses the question for reminders");
      for (const Json& each : page.value("kvs", Json::array())) {
        const std::string key = decode_base64(each.value("key", "")).value_or("");
        import.add_key(key, decode_base64(each.value("value", "")).value_or(""));
        from = key + '\0';
      }
      if (!page.value("more", false)) break;
    }
  }
}

// True: it is a source of Dapr, and has been read.
bool read_source(Terminal& terminal, const std::string& from, const std::string& app, dapr::Import& import) {
  const auto behind = [&from](std::string_view scheme) {
    return std::string_view(from).substr(scheme.size());
  };
  constexpr std::string_view redis = "dapr-redis://", scheduler = "dapr-scheduler://",
                             postgres = "dapr-postgres://";
  if (from.starts_with(redis))
    read_redis(parse_dapr_store(terminal, behind(redis), 6379), app, import);
  else if (from.starts_with(scheduler))
    read_scheduler(parse_dapr_store(terminal, behind(scheduler), 2379), import);
  else if (from.starts_with(postgres))
    read_postgres("postgres://" + std::string(behind(postgres)), app, import);
  else
    return false;
  return true;
}

void write(store::Store& to, const dapr::Import& import, bool replaces) {
  const WallTime now = net::wall_now();
  Rng rng(std::random_device{}());
  std::vector<std::string_view> keys;
  std::vector<state::Write> writes;
  const auto check = [](const auto& answer) {
    if (!answer) throw Stop(failed, answer.error().text);
  };
  const auto flush = [&] {
    const auto there = to.read(keys);
    check(there);
    for (std::size_t i = 0; i < keys.size(); ++i) {
      const state::Row& row = (*there)[i];
      if ((row.value_at(now) != nullptr || row.alarm != WallTime{}) && !replaces)
        throw Stop(failed, "the target has state for the key '" + std::string(keys[i]) +
                               "' already, and nothing more was copied; --replace replaces it");
      writes[i].was = row.version;
      writes[i].row.version = row.version.next(rng);
    }
    write_all(to, writes, now);
    keys.clear();
    writes.clear();
  };
  for (const auto& [key, document] : import.documents()) {
    const dapr::Reminder* const next = document.next_reminder();
    const Millis lifetime = document.lifetime(now);
    keys.push_back(key);
    writes.push_back({.key = key,
                      .row = {.version = {},
                              .value = std::make_shared<const state::Value>(
                                  state::Value{dapr::encode(document), std::string(dapr::document_type)}),
                              .expires = lifetime == Millis::zero() ? WallTime{} : now + lifetime,
                              .alarm = next == nullptr ? WallTime{} : next->due()},
                      .was = {}});
    if (keys.size() == rows_at_once) flush();
  }
  if (!keys.empty()) flush();
  check(to.maintain(now));
}

}  // namespace

int import_state(Terminal& terminal, const Arguments& arguments) {
  const auto& words = arguments.words;
  const auto app = arguments.get("--dapr-app");
  if (words.size() < 3 || !app)
    throw Stop(usage, "usage: ringside state import SOURCE... STORE --dapr-app ID [--write]");
  dapr::Import import(*app, net::wall_now());
  for (std::size_t i = 1; i + 1 < words.size(); ++i)
    if (!read_source(terminal, words[i], *app, import))
      throw Stop(usage,
                 quote(words[i]) + " is no source: dapr-redis://, dapr-postgres:// or dapr-scheduler://");
  const auto& counts = import.counts();
  terminal.err << plural(import.documents().size(), "actor") << " of " << *app << ": "
               << plural(counts.values, "value") << ", " << plural(counts.reminders, "reminder") << "\n";
  const auto tell = [&terminal](std::size_t count, const char* what) {
    if (count > 0) terminal.err << "left out: " << count << " " << what << "\n";
  };
  tell(counts.expired, "that are over");
  tell(counts.of_no_actor, "rows that are no actor's");
  tell(counts.unreadable, "that cannot be read");
  tell(counts.old_reminders,
       "rows with reminders of Dapr before 1.15; daprd 1.15 or later moves them into its scheduler");
  if (!arguments.has("--write")) {
    terminal.err << "nothing was written; --write copies them to " << words.back() << "\n";
    return ok;
  }
  const auto target = open_store(words.back());
  write(*target, import, arguments.has("--replace"));
  terminal.err << "copied " << plural(import.documents().size(), "actor") << "\n";
  return ok;
}

}  // namespace ringside::cli

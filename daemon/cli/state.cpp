// state: reads and changes the state of keys through a node, and copies whole stores without one.
#include <algorithm>
#include <filesystem>
#include <memory>
#include <random>

#include "daemon/base/text.hpp"
#include "daemon/cli/api_client.hpp"
#include "daemon/cli/state_import.hpp"
#include "daemon/config/syntax.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/store/store.hpp"
#include "proto/http/message.hpp"

namespace ringside::cli {
namespace {

HttpRequest request_for_key(const Terminal& terminal, const std::string& key) {
  if (key.empty()) throw Stop(usage, "the key is empty");
  return request_for(terminal, {"/v1/state/" + http::percent_encode(key)});
}

std::string send(const Terminal& terminal, const Arguments& arguments, const HttpRequest& request) {
  auto response = fetch_or_stop(api_address(terminal, arguments), request);
  if (response.status == 405)
    throw Stop(failed,
               "the key's owner is an earlier version of ringside, which cannot do this; nothing was "
               "changed. Upgrade it, and try again");
  return body_of(std::move(response));
}

int get(Terminal& terminal, const Arguments& arguments, const std::string& key) {
  terminal.out << send(terminal, arguments, request_for_key(terminal, key)) << std::flush;
  return ok;
}

int set(Terminal& terminal, const Arguments& arguments, const std::string& key, const std::string& value) {
  HttpRequest request = request_for_key(terminal, key);
  request.method = "PUT";
  request.body = read_data(terminal, value);
  request.has_body = true;
  if (const auto version = arguments.get("--version-is"))
    request.fields.emplace_back(*version == "0" ? "If-None-Match" : "If-Match",
                                *version == "0" ? "*" : '"' + *version + '"');
  if (arguments.has("--ttl"))
    request.fields.emplace_back("Ringside-State-TTL", print_duration(arguments.duration("--ttl", Millis{})));
  send(terminal, arguments, request);
  return ok;
}

int remove(Terminal& terminal, const Arguments& arguments, const std::string& key) {
  HttpRequest request = request_for_key(terminal, key);
  const bool erases = arguments.has("--all");
  request.method = erases ? "POST" : "DELETE";
  if (erases) request.target += "?erase=true";
  send(terminal, arguments, request);
  return ok;
}

// Prints the array `field` of all pages of a list, beginning at `path`.
int list_all(Terminal& terminal, const Arguments& arguments, std::string path, const char* field,
             const std::vector<Column>& columns) {
  Json all = Json::array();
  while (!path.empty()) {
    const Json part = ask(terminal, arguments, {path});
    for (const Json& each : part.at(field)) all.push_back(each);
    path = part.value("next", "");
  }
  print(terminal, arguments, Json{{field, all}}.dump(), field, [&] { return table_of(all, columns); });
  return ok;
}

int list(Terminal& terminal, const Arguments& arguments, const std::string& prefix) {
  return list_all(terminal, arguments, "/v1/state?prefix=" + http::percent_encode(prefix), "keys",
                  {{"KEY", "key"}, {"VERSION", "version"}, {"BYTES", "bytes"}});
}

// --- copies of stores

constexpr int page = 1000;

template <class T>
T must(store::Answer<T> answer) {
  if (!answer) throw Stop(failed, answer.error().text);
  return std::move(*answer);
}

}  // namespace

void write_all(store::Store& to, std::span<const state::Write> writes, WallTime now) {
  const auto results = must(to.write(writes, now));
  for (std::size_t i = 0; i < writes.size(); ++i) {
    if (results[i].obstacle != state::Obstacle::none)
      throw Stop(failed,
                 "the key '" + std::string(writes[i].key) + "' cannot be written: " + results[i].cause);
    if (!results[i].stored)
      throw Stop(failed, "the target is in use, and a key has changed meanwhile; stop its ringsides first");
  }
}

void check_store_name(const std::string& where) {
  if (const std::string fault = config::check_store(where);
      !fault.empty() || where == "file" || where.empty())
    throw Stop(usage, fault.empty() ? "name the file: file:/path/state.db" : fault);
}

std::unique_ptr<store::Store> open_store(const std::string& where) {
  check_store_name(where);
  return must(store::open({.where = where}));
}

namespace {

class Copy {
 public:
  Copy(store::Store& from, store::Store& to, bool replaces)
      : from_(from), to_(to), replaces_(replaces), now_(net::wall_now()), rng_(std::random_device{}()) {}

  std::uint64_t run() {
    for_each_page(from_, [this](const std::vector<store::Listed>& rows) { add(rows); });
    if (replaces_)
      for_each_page(to_, [this](const std::vector<store::Listed>& rows) { remove_others(rows); });
    for (state::RepeatId after;;) {
      const auto answers = must(from_.list_answers(after, page, now_));
      if (answers.empty()) return copied_;
      if (auto added = to_.add_answers(answers); !added) throw Stop(failed, added.error().text);
      after = answers.back().answer->id;
    }
  }

 private:
  void for_each_page(store::Store& store, const auto& take) const {
    for (std::string after;;) {
      const auto rows = must(store.list("", after, page, now_));
      if (rows.empty()) return;
      take(rows);
      after = rows.back().key;
    }
  }

  static std::vector<std::string_view> keys_of(const std::vector<store::Listed>& rows) {
    std::vector<std::string_view> keys;
    for (const auto& row : rows) keys.push_back(row.key);
    return keys;
  }

  [[nodiscard]] bool is_empty(const state::Row& row) const {
    return row.value_at(now_) == nullptr && row.alarm == WallTime{};
  }

  // A key that exists in the target gets a version above both, so that no former owner can overwrite it.
  void add(const std::vector<store::Listed>& rows) {
    const auto there = must(to_.read(keys_of(rows)));
    std::vector<state::Write> writes;
    for (std::size_t i = 0; i < rows.size(); ++i) {
      state::Row row = rows[i].row;
      const state::Version before = there[i].version;
      if (!is_empty(there[i]) && !replaces_)
        throw Stop(failed,
                   "the target has state for the key '" + rows[i].key +
                       "' already, and nothing more was copied; --replace makes it the same as the source");
      if (before.number != 0) row.version = std::max(before, row.version).next(rng_);
      writes.push_back({rows[i].key, row, before});
    }
    write(std::move(writes));
    copied_ += rows.size();
  }

  void remove_others(const std::vector<store::Listed>& rows) {
    const auto source = must(from_.read(keys_of(rows)));
    std::vector<state::Write> writes;
    for (std::size_t i = 0; i < rows.size(); ++i)
      if (is_empty(source[i]))
        writes.push_back({rows[i].key, {rows[i].row.version.next(rng_), nullptr, now_}, rows[i].row.version});
    if (!writes.empty()) write(std::move(writes));
  }

  void write(std::vector<state::Write> writes) {
    std::ranges::sort(writes, {}, &state::Write::key);
    write_all(to_, writes, now_);
  }

  store::Store &from_, &to_;
  bool replaces_;
  WallTime now_;
  Rng rng_;
  std::uint64_t copied_ = 0;
};

int copy_store(Terminal& terminal, const Arguments& arguments, const std::string& from,
               const std::string& to) {
  constexpr std::string_view file = "file:";
  std::error_code missing;  // if either file is missing, they are not the same
  const bool is_same_file =
      from.starts_with(file) && to.starts_with(file) &&
      std::filesystem::equivalent(from.substr(file.size()), to.substr(file.size()), missing);
  if (from == to || is_same_file) throw Stop(usage, "source and target are the same store");
  if (from.starts_with(file) && !std::filesystem::exists(from.substr(file.size())))
    throw Stop(not_found, "the source " + from.substr(file.size()) + " does not exist");
  const auto source = open_store(from), target = open_store(to);
  const std::uint64_t copied = Copy(*source, *target, arguments.has("--replace")).run();
  (void)must(target->maintain(net::wall_now()));
  terminal.err << "copied " << plural(copied, "key") << "\n";
  return ok;
}

}  // namespace

int alarms(Terminal& terminal, const Arguments& arguments) {
  return list_all(terminal, arguments, "/v1/alarms", "alarms", {{"DUE", "due"}, {"KEY", "key"}});
}

int state(Terminal& terminal, const Arguments& arguments) {
  const auto& words = arguments.words;
  const std::string& what = words.front();
  const auto need = [&](std::size_t count, const std::string& form) {
    if (words.size() != count + 1) throw Stop(usage, "usage: ringside state " + form);
  };
  if (what == "get") return need(1, "get KEY"), get(terminal, arguments, words[1]);
  if (what == "set") return need(2, "set KEY VALUE"), set(terminal, arguments, words[1], words[2]);
  if (what == "rm") return need(1, "rm [--all] KEY"), remove(terminal, arguments, words[1]);
  if (what == "ls" && words.size() <= 2) return list(terminal, arguments, words.size() == 2 ? words[1] : "");
  if (what == "copy") return need(2, "copy FROM TO"), copy_store(terminal, arguments, words[1], words[2]);
  if (what == "import") return import_state(terminal, arguments);
  throw Stop(usage, "ringside state takes get, set, rm, ls, copy or import, not '" + what + "'");
}

}  // namespace ringside::cli

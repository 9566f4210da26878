// The commands `state` and `alarms`. Most subcommands go through a node's API, but `state check` and the
// backup commands (`copy`, `restore`, `renew`) open a store directly.
#include "daemon/cli/state.hpp"

#include <algorithm>
#include <array>
#include <future>
#include <istream>
#include <set>

#include "daemon/base/joined.hpp"
#include "daemon/base/text.hpp"
#include "daemon/cli/backup.hpp"
#include "daemon/cli/http_client.hpp"
#include "daemon/cli/messages.hpp"
#include "daemon/cli/render.hpp"
#include "daemon/config/syntax.hpp"
#include "daemon/run/slots.hpp"
#include "daemon/security/secret.hpp"
#include "proto/http/message.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::cli {
namespace {

// Returns the KEY argument. Throws Stop unless `count` words follow the subcommand.
const std::string& key_argument(const Context& cli, std::size_t count, const char* form) {
  expect_words(cli, count, form);
  if (cli.words[1].empty()) throw Stop(usage, "the key is empty");
  return cli.words[1];
}

HttpRequest request_for_key(const std::string& key) {
  return {"/v1/state/" + http::percent_encode(key)};
}

std::string ask_owner(const Context& cli, const HttpRequest& request) {
  return body_of(fetch(api_address(cli), request));
}

void get_value(const Context& cli) {
  const std::string& key = key_argument(cli, 1, "get KEY");
  auto backup = Backup::of_flag(cli);
  cli.out << (backup ? backup->value(key) : ask_owner(cli, request_for_key(key))) << std::flush;
}

void set_value(const Context& cli) {
  HttpRequest request = request_for_key(key_argument(cli, 2, "set KEY VALUE"));
  request.method = "PUT";
  request.body = read_data(cli, cli.words[2]);
  if (const auto version = cli.get("--version-is"))
    request.fields.emplace_back(*version == "0" ? "If-None-Match" : "If-Match",
                                *version == "0" ? "*" : '"' + *version + '"');
  if (cli.has("--ttl"))
    request.fields.emplace_back("Ringside-State-TTL", print_duration(cli.duration("--ttl", Millis{})));
  ask_owner(cli, request);
}

void print_list(const Context& cli, const Json& all, const char* field, const std::vector<Column>& columns) {
  print(cli, Json{{field, all}}.dump(), field, [&] { return table_of(all, columns); });
}

void list_all(const Context& cli, const std::string& path, const char* field,
              const std::vector<Column>& columns) {
  print_list(cli, fetch_all(cli, path, field), field, columns);
}

// --- removal

// One of the listings of GET /v1/state: the JSON array that holds its keys, and its extra query parameters.
struct KeyList {
  const char *field, *parameters;

  [[nodiscard]] std::string path(const std::string& prefix) const {
    return "/v1/state?prefix=" + http::percent_encode(prefix) + parameters;
  }
};
constexpr KeyList keys_with_state{"keys", ""}, keys_with_stored_responses{"answered", "&answered=true"};

// --all must also find expired values, because they remain in the store for another day.
KeyList keys_to_remove(const Context& cli) {
  return cli.has("--all") ? KeyList{"keys", "&expired=true"} : keys_with_state;
}

// Returns false only if the key is certainly not in the list. Checking the first result is enough, because a
// key sorts before all longer keys that start with it. If the listing fails, this returns true: listing needs
// all of the store's servers, but the removal needs only one and may still succeed.
bool may_be_listed(const Context& cli, const KeyList& list, const std::string& key) {
  const auto is_listed = attempt([&] {
    const Json first = ask(cli, {list.path(key) + "&limit=1"}).at(list.field);
    return !first.empty() && listed_key(first.front()) == key;
  });
  return !is_listed || *is_listed;
}

void remove_key(const Context& cli, const std::string& key) {
  HttpRequest request = request_for_key(key);
  const bool erases = cli.has("--all");
  request.method = erases ? "POST" : "DELETE";
  if (erases) request.target += "?erase=true";
  const std::string report =
      erases ? ask_slowly(cli, request, "erasing " + quote(key)) : ask_owner(cli, request);
  if (!report.empty())
    cli.err << "erased " << plural(Json::parse(report).value("messages", 0U), "message") << " that "
            << quote(key) << " had not delivered\n";
}

// Removes the key even if it isn't listed, because it may have a change that hasn't reached the store yet.
void remove_named_key(const Context& cli) {
  const std::string& key = key_argument(cli, 1, "rm [--all] KEY, or rm [--all] --prefix PREFIX");
  const std::string incoming = "receiver=" + http::percent_encode(key);
  const bool had_state = may_be_listed(cli, keys_to_remove(cli), key) ||
                         (cli.has("--all") && may_be_listed(cli, keys_with_stored_responses, key));
  const bool had_incoming = cli.has("--cancel-incoming") && cancel_incoming(cli, incoming);
  remove_key(cli, key);
  if (cli.has("--all")) warn_of_incoming(cli, incoming);
  if (had_state || had_incoming) return;
  const std::string prefix = key.substr(0, key.find('*'));
  const bool means_prefix = !prefix.empty() && (prefix != key || key.ends_with(':') || key.ends_with('/'));
  throw Stop(not_found, "the key " + quote(key) + " has no state" +
                            (means_prefix ? "; to remove all keys that begin with " + quote(prefix) +
                                                ", use --prefix " + quote(prefix)
                                          : ""));
}

void remove_by_prefix(const Context& cli, const std::string& prefix) {
  expect_words(cli, 0, "rm [--all] --prefix PREFIX");
  if (prefix.empty()) throw Stop(usage, "the prefix is empty; nothing was removed");
  const std::string incoming = "receiver_prefix=" + http::percent_encode(prefix);
  const bool had_incoming = cli.has("--cancel-incoming") && cancel_incoming(cli, incoming);
  std::set<std::string> found;
  const auto add = [&](const KeyList& list) {
    for (const Json& item : fetch_all(cli, list.path(prefix), list.field)) found.insert(listed_key(item));
  };
  add(keys_to_remove(cli));
  if (cli.has("--all")) add(keys_with_stored_responses);  // stored responses outlive a key's value
  // A key whose turns have all failed isn't in the store, but the members remember its error responses.
  if (cli.has("--all")) ask_owner(cli, {"/v1/keys?prefix=" + http::percent_encode(prefix), "DELETE"});
  if (found.empty() && cli.has("--all")) warn_of_incoming(cli, incoming);
  if (found.empty() && !had_incoming)
    throw Stop(not_found,
               "no key with state begins with " + quote(prefix) +
                   (prefix.ends_with('*') ? "; a prefix is not a pattern, so leave out the *" : ""));
  std::uint64_t removed = 0;
  try {
    for (const std::string& key : found) {
      remove_key(cli, key);
      ++removed;
    }
  } catch (const Stop& stop) {
    throw Stop(stop.code(), "removed only " + std::to_string(removed) + " of " + plural(found.size(), "key") +
                                ", so run the command again: " + stop.what());
  }
  cli.err << "removed " << plural(removed, "key") << "\n";
  if (!found.empty() && cli.has("--all")) warn_of_incoming(cli, incoming);
}

void list_keys(const Context& cli, const std::string& prefix) {
  auto backup = Backup::of_flag(cli);
  const bool with_values = cli.has("--values");
  const KeyList list = with_values ? KeyList{"keys", "&values=true"} : keys_with_state;
  std::vector<Column> columns{
      {"KEY", "key"}, {"VERSION", "version"}, {"BYTES", "bytes"}, {"CHANGED", "changed"}};
  if (with_values) columns.emplace_back("VALUE", render_value);
  print_list(cli,
             backup ? backup->list_keys(prefix, with_values) : fetch_all(cli, list.path(prefix), list.field),
             list.field, columns);
}

// --- stores

// Replaces -c FILE with the STORE argument and the --password-file that a member with that file would use.
Context with_configured_store(Context cli) {
  const auto file = cli.get("--config");
  if (!file) return cli;
  if (cli.words.size() > 1) throw Stop(usage, "specify either a store or -c FILE, not both");
  const config::Config settings = load_settings(cli, std::array<std::string, 2>{"-c", *file}).config;
  if (settings.state.store.empty())
    throw Stop(usage, *file + " doesn't set state.store; set it there, or specify the store instead of -c");
  // `ringside run` and `ringside agent` choose different names for the cluster, and therefore different files.
  if (settings.state.store == "file" && settings.cluster == config::Config().cluster)
    throw Stop(usage, *file +
                          " doesn't set cluster, which decides where `store: file` is; specify the store as "
                          "file:PATH instead of -c");
  cli.words.push_back(run::store_location(settings, cli.environment));
  if (!cli.has("--password-file") && !settings.state.password_file.empty())
    cli.flags.emplace_back("--password-file", settings.state.password_file);
  return cli;
}

void check_store(const Context& cli) {
  expect_words(cli, 1, "check STORE [--write], or check -c FILE [--write]");
  const std::string& where = cli.words[1];
  const store::Options options = options_of(cli, where);
  std::vector<store::Finding> findings;
  if (cli.has("--write"))
    if (const auto opened = store::open(options); !opened)
      findings.push_back({store::Finding::Level::error, opened.error().text});
  if (findings.empty()) findings = store::check(options);
  bool is_usable = true;
  for (const auto& [level, text] : findings) {
    constexpr std::array names{"ok       ", "warning  ", "error    "};
    cli.out << names[static_cast<std::size_t>(level)] << text << "\n";
    is_usable = is_usable && level != store::Finding::Level::error;
  }
  if (!is_usable) throw Stop(failed, "the store is not usable");
}

// Returns the subcommands that a flag applies to, parsed from help text such as "with check and copy: ...;
// with import: ...".
std::vector<std::string> subcommands_of(const Flag& flag) {
  std::vector<std::string> verbs;
  bool is_in_list = false;
  bool begins_clause = true;  // elsewhere, "with" is just a word of the description
  for (const std::string& word : split(flag.help, ' ')) {
    if (is_in_list && word != "and") verbs.push_back(word.substr(0, word.find_first_of(",:")));
    is_in_list = (begins_clause && word == "with") || (is_in_list && !word.ends_with(':'));
    begins_clause = word.ends_with(';');
  }
  return verbs;
}

}  // namespace

void reject_flags_of_other_subcommands(const Context& cli, std::string_view command) {
  const std::string& verb = cli.words.front();
  const std::vector<Command> all = commands(*cli.handlers);
  for (const Flag& flag : std::ranges::find(all, command, &Command::name)->own_flags()) {
    const auto verbs = subcommands_of(flag);
    if (cli.has(flag.name) && std::ranges::find(verbs, verb) == verbs.end())
      throw Stop(usage, flag.name + " is for " + joined(verbs, " or ") + ", not for " + quote(verb) +
                            (command == "state" && flag.name == "--prefix"
                                 ? "; to list keys, use `ringside state ls PREFIX`"
                                 : ""));
  }
}

void confirm_deletion(const Context& cli, const std::string& question, const std::string& otherwise) {
  if (cli.has("--yes")) return;
  cli.err << question << " This cannot be undone. [y/N] " << std::flush;
  std::string reply;
  if (!std::getline(cli.in, reply)) cli.err << "\n";
  if (reply != "y" && reply != "yes") throw Stop(failed, otherwise + "; use --yes to skip the confirmation");
}

void expect_words(const Context& cli, std::size_t count, const std::string& form) {
  if (cli.words.size() != count + 1) throw Stop(usage, "usage: ringside state " + form);
}

std::string ask_slowly(const Context& cli, HttpRequest request, const std::string& activity) {
  constexpr Millis timeout = std::chrono::minutes(10);
  request.fields.emplace_back("Ringside-Timeout", print_duration(timeout));
  // Wait longer than the node does, because its error says how far it got.
  auto response =
      std::async(std::launch::async, [&request, node = api_address(cli), longer = timeout + ask_timeout] {
        return fetch(node, request, longer);
      });
  Progress progress(cli);
  constexpr std::chrono::seconds interval{2};
  for (auto waited = interval; response.wait_for(interval) == std::future_status::timeout; waited += interval)
    progress.show(printable(activity), print_duration(waited));
  progress.done("");
  return body_of(response.get());
}

Json fetch_all(const Context& cli, std::string path, const char* field) {
  Json all = Json::array();
  while (!path.empty()) {
    const Json part = ask(cli, {path});
    for (const Json& each : part.at(field)) all.push_back(each);
    path = part.value("next", "");
  }
  return all;
}

std::string listed_key(const Json& item) {
  const std::string text = item.at("key");
  return item.contains("key_encoding") ? http::percent_decode(text).value() : text;
}

WallTime time_of(store::Store& store) {
  return std::chrono::floor<Millis>(must(store.status()).clock);
}

bool has_state(const keys::Row& row, WallTime now) {
  const auto is_unexpired = [now](const keys::Parts::Entry& each) { return each.part->lasts_until() > now; };
  return row.value_at(now) != nullptr || row.alarm != WallTime{} ||
         std::ranges::any_of(row.parts.entries(), is_unexpired);
}

void write_all(store::Store& to, std::span<const keys::Write> writes, WallTime now) {
  const auto results = must(to.write(writes, now));
  for (std::size_t i = 0; i < writes.size(); ++i) {
    if (results[i].obstacle != keys::Obstacle::none)
      throw Stop(failed,
                 "the key '" + std::string(writes[i].key) + "' cannot be written: " + results[i].cause);
    if (!results[i].stored)
      throw Stop(
          failed,
          "the target is in use, and a key changed during the write; stop the members that use it first");
  }
}

void check_store_name(const std::string& where) {
  if (const std::string fault = config::check_store(where);
      !fault.empty() || where == "file" || where.empty())
    throw Stop(usage, fault.empty() ? "specify the file, as in file:/path/state.db" : fault);
}

store::Options options_of(const Context& cli, const std::string& where) {
  check_store_name(where);
  const store::Options options{.schema = cli.handlers->schema, .where = where};
  if (const auto file = cli.get("--password-file")) {
    auto password = security::read_password_file(*file);
    if (!password) throw Stop(usage, "--password-file: " + password.error());
    options.password->set(std::move(password->text));
  }
  return options;
}

std::unique_ptr<store::Store> open_store(const Context& cli, const std::string& where,
                                         store::Options::Prepares prepares) {
  store::Options options = options_of(cli, where);
  options.prepares = prepares;
  return must(store::open(options));
}

void alarms(const Context& cli) {
  list_all(cli, "/v1/alarms", "alarms", {{"DUE", "due"}, {"KEY", "key"}});
}

void state(const Context& cli) {
  const auto& words = cli.words;
  const std::string& what = words.front();
  const auto prefix = cli.get("--prefix");
  reject_flags_of_other_subcommands(cli, "state");
  if (what == "get") return get_value(cli);
  if (what == "set") return set_value(cli);
  if (what == "rm") return prefix ? remove_by_prefix(cli, *prefix) : remove_named_key(cli);
  if (what == "ls" && words.size() <= 2) return list_keys(cli, words.size() == 2 ? words[1] : "");
  if (what == "check") return check_store(with_configured_store(cli));
  if (what == "copy") return copy_store(cli);
  if (what == "restore") return restore_keys(cli);
  if (what == "renew") return renew_store(with_configured_store(cli));
  if (what == "import") return import_state(cli);
  if (what.find("://") != what.npos)  // not quoted, because a URL may contain a password
    throw Stop(usage, "put a subcommand before the store, as in `ringside state check STORE`");
  throw Stop(usage, "ringside state takes get, set, rm, ls, check, copy, restore, renew or import, not '" +
                        what + "'");
}

}  // namespace ringside::cli

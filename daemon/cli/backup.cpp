// `ringside state copy`, `restore` and `renew`, and the code that reads a store as a backup.
#include "daemon/cli/backup.hpp"

#include <algorithm>
#include <filesystem>
#include <set>

#include "daemon/api/state_keys.hpp"
#include "daemon/base/text.hpp"
#include "daemon/cli/extension.hpp"

namespace ringside::cli {
namespace {

std::optional<std::string_view> store_file_path(std::string_view where) {
  return take_prefix(where, "file:") ? std::optional(where) : std::nullopt;
}

void check_source_exists(const std::string& where) {
  check_store_name(where);
  std::error_code unknown;  // ignored: opening the store reports a file that cannot be accessed
  if (const auto file = store_file_path(where); file && !std::filesystem::exists(*file, unknown) && !unknown)
    throw Stop(not_found, "the file " + std::string(*file) + " does not exist");
}

// Shows the progress of work that takes longer than a second.
class DelayedProgress {
 public:
  explicit DelayedProgress(const Terminal& terminal)
      : terminal_(terminal), progress_(terminal), started_at_(terminal.now()) {}
  ~DelayedProgress() { progress_.done(""); }

  void show(const std::string& text) {
    const auto seconds = std::chrono::floor<std::chrono::seconds>(terminal_.now() - started_at_);
    if (seconds < next_update_) return;
    next_update_ = seconds + std::chrono::seconds(terminal_.live ? 1 : 5);
    progress_.show(text, print_duration(seconds));
  }

 private:
  const Terminal& terminal_;
  Progress progress_;
  const Instant started_at_;
  std::chrono::seconds next_update_{1};
};

void write_value(RestoreTarget& target, WallTime now, const std::string& path, const keys::Row& row) {
  HttpRequest request(path, row.value ? "PUT" : "DELETE");
  if (row.value) {
    request.body = row.value->bytes();
    if (!row.value->type().empty()) request.fields.emplace_back("Content-Type", row.value->type());
    request.fields.emplace_back("Ringside-State-TTL",
                                print_duration(row.expires == WallTime{} ? Millis() : row.expires - now));
  } else {
    // Delete only if there is a value, so that a key with an alarm but no value keeps its alarm.
    request.fields.emplace_back("If-Match", "*");
  }
  if (HttpResponse response = target.call(request); response.status != 412) body_of(std::move(response));
}

}  // namespace

RestoreTarget::RestoreTarget(const Context& cli, std::string app)
    : node_(api_address(cli)), app_(std::move(app)) {}

HttpResponse RestoreTarget::call(HttpRequest request) {
  if (!app_.empty()) request.fields.emplace_back("Ringside-App", app_);
  request.keep_alive = true;
  if (!connection_ || !connection_->is_open()) connection_.emplace(node_, ask_timeout);
  connection_->set_timeout(ask_timeout);
  HttpResponse response = connection_->ask(request);
  if (response.field("ringside-error") == "unknown_app")
    throw Stop(failed,
               "the backup belongs to a different app: " + text_or(Json::parse(response.body), "detail", ""));
  return response;
}

// --- reading

Backup::Backup(const Context& cli, const std::string& where) {
  check_source_exists(where);
  store_ = open_store(cli, where, store::Options::Prepares::nothing);
  const store::Status status = must(store_->status());
  app_ = status.app;
  now_ = std::chrono::floor<Millis>(status.clock);
}

std::optional<Backup> Backup::of_flag(const Context& cli) {
  if (const auto where = cli.get("--from")) return Backup(cli, *where);
  if (cli.has("--password-file")) throw Stop(usage, "--password-file can only be used with --from");
  return std::nullopt;
}

keys::Row Backup::row(const std::string& key) {
  keys::Row stored = checked(store_->read(std::array{std::string_view(key)})).front();
  stored.value = stored.value_at(now_);
  return stored;
}

void Backup::for_each_key(const std::string& prefix,
                          const std::function<void(const store::ListedKey&)>& visit) {
  for (std::optional<store::ListedKey> last(std::in_place); last;) {
    const auto page = checked(store_->list(prefix, last->key, backup_page, now_));
    for (const store::ListedKey& each : page.items) visit(each);
    last = page.last;
  }
}

std::string Backup::value(const std::string& key) {
  const keys::ValuePtr found = row(key).value;
  if (!found) throw Stop(not_found, "the backup has no state for the key " + quote(key));
  return std::string(found->bytes());
}

Json Backup::list_keys(const std::string& prefix, bool with_values) {
  Json all = Json::array();
  for_each_key(prefix, [&](store::ListedKey each) {
    if (with_values) each.value = row(each.key).value;
    all.push_back(Json::parse(api::state_keys({.items = {each}}, prefix, backup_page)).at("keys").front());
  });
  return all;
}

// --- commands

void copy_store(const Context& cli) {
  expect_words(cli, 2, "copy FROM TO");
  const std::string &from = cli.words[1], &to = cli.words[2];
  std::error_code missing;  // ignored: if either file is missing, they are not the same file
  if (from == to || (store_file_path(from) && store_file_path(to) &&
                     std::filesystem::equivalent(*store_file_path(from), *store_file_path(to), missing)))
    throw Stop(usage, "source and target are the same store");
  check_source_exists(from);
  const auto copied = [&] {
    DelayedProgress progress(cli);
    return must(store::copy(
        options_of(cli, from), options_of(cli, to), cli.has("--replace"), [&](const store::Copied& sum) {
          progress.show("copying: " + plural(sum.keys, "key") + ", " + plural(sum.rows, "row") + ", " +
                        std::to_string(sum.bytes >> 20) + " MiB");
        }));
  }();
  cli.err << "copied " << plural(copied.keys, "key") << "\n";
}

void restore_keys(const Context& cli) {
  const auto prefix = cli.get("--prefix");
  expect_words(cli, prefix ? 1 : 2,
               "restore BACKUP KEY, or restore BACKUP --prefix PREFIX; `copy` restores a whole store");
  const std::string& wanted = prefix ? *prefix : cli.words[2];
  if (wanted.empty())
    throw Stop(usage, std::string(prefix ? "the prefix" : "the key") +
                          " is empty; `ringside state copy` restores a whole store");
  Backup backup(cli, cli.words[1]);

  std::vector<RestoredPart> parts;
  for (const Extension* each : cli.handlers->extensions)
    parts.insert(parts.end(), each->restored.begin(), each->restored.end());

  std::set<std::string> found, others;  // `others`: keys for which the backup has nothing to restore
  const auto add = [&](const std::string& key) {
    const keys::Row row = backup.row(key);
    const auto has_data = [&](const RestoredPart& each) { return each.has_data(backup, key, row); };
    (row.value || std::ranges::any_of(parts, has_data) ? found : others).insert(key);
  };
  if (prefix) {
    backup.for_each_key(wanted, [&](const store::ListedKey& each) { add(each.key); });
    for (const Json& item : fetch_all(cli, "/v1/state?prefix=" + http::percent_encode(wanted), "keys"))
      if (!found.contains(listed_key(item))) others.insert(listed_key(item));
  } else {
    add(wanted);
  }
  if (cli.has("--replace")) found.merge(others);
  if (found.empty())
    throw Stop(not_found, "the backup has nothing to restore for " +
                              std::string(prefix ? "a key that begins with " : "the key ") + quote(wanted) +
                              "; nothing was changed");

  RestoreTarget target(cli, backup.app());
  std::uint64_t restored = 0;
  try {
    DelayedProgress progress(cli);
    for (const std::string& key : found) {
      const keys::Row row = backup.row(key);
      for (const RestoredPart& each : parts) each.restore(backup, target, key, row);
      write_value(target, backup.now(), "/v1/state/" + http::percent_encode(key), row);
      progress.show("restoring: " + std::to_string(++restored) + " of " + plural(found.size(), "key"));
    }
  } catch (const Stop& stop) {
    throw Stop(stop.code() == not_found ? failed : stop.code(), "restored only " + std::to_string(restored) +
                                                                    " of " + plural(found.size(), "key") +
                                                                    ": " + stop.what());
  }
  cli.err << "restored " << plural(restored, "key") << "\n";
  if (!others.empty())
    cli.err << "left " << plural(others.size(), "key")
            << " that the backup doesn't contain; use --replace to delete their data\n";
}

void renew_store(const Context& cli) {
  expect_words(cli, 1, "renew STORE, or renew -c FILE");
  check_source_exists(cli.words[1]);
  must(store::renew(options_of(cli, cli.words[1])));
  cli.err << "the store has a new generation\n";
}

}  // namespace ringside::cli

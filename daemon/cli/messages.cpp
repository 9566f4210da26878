// `ringside messages` lists, shows, retries, cancels and pauses undelivered messages, and `ringside queues` lists
// and pauses their queues. `ringside schedules` lists those that repeat, and `ringside failures` sums up those that fail.
//
// Each key queues the messages that it sends in its outbox. A dead letter is a message whose delivery has
// been abandoned; its sender can be notified of that at its `on_dead` path.
#include "daemon/cli/messages.hpp"

#include <algorithm>
#include <atomic>
#include <future>
#include <map>
#include <set>

#include "daemon/base/joined.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/cli/http_client.hpp"
#include "daemon/cli/render.hpp"
#include "daemon/cli/state.hpp"

namespace ringside::cli {
namespace {

constexpr std::array message_filters{"--failing", "--state", "--prefix", "--receiver",
                                     "--path",    "--queue", "--cause",  "--response"};
constexpr std::size_t ids_per_call = 100;            // the most that the API accepts
constexpr std::size_t outboxes_at_once = 16;         // concurrent changes to outboxes can share a commit
constexpr std::chrono::seconds outbox_max_wait{60};  // how long to wait for room in a full outbox

enum class Verb : bool { cancel, retry };

HttpRequest request_for_messages(Verb verb, const std::string& key, const std::string& message_ids_text) {
  const std::string path = "/v1/messages/" + http::percent_encode(key) + "/" + message_ids_text;
  return verb == Verb::cancel ? HttpRequest(path, "DELETE") : HttpRequest(path + "/retry", "POST");
}

// Retries or cancels a list of messages. Several outboxes are processed in parallel, and the messages within
// each outbox in order of their ids, which is chronological.
class BulkChange {
 public:
  BulkChange(const Context& cli, Verb verb, const Json& listed)
      : cli_(cli), verb_(verb), total_(listed.size()) {
    std::map<std::string, std::vector<std::string>> ids;
    for (const Json& item : listed) ids[listed_key(item)].push_back(item.at("id"));
    for (auto& [key, message_ids] : ids)
      std::ranges::sort(outboxes_.emplace_back(key, std::move(message_ids)).second);
  }

  void run() {
    std::vector<std::future<void>> threads;
    while (threads.size() < std::min(outboxes_.size(), outboxes_at_once))
      threads.push_back(std::async(std::launch::async, &BulkChange::change_outboxes, this));
    Progress progress(cli_);
    for (auto& thread : threads)
      while (thread.wait_for(std::chrono::seconds(1)) == std::future_status::timeout)
        progress.show(progress_text(), "");
    progress.done(progress_text() + (not_found_count_ == 0 ? ""
                                                           : "; " + std::to_string(not_found_count_) +
                                                                 " had changed in the meantime"));
    try {
      for (auto& thread : threads) thread.get();
    } catch (const Stop& stop) {
      throw Stop(stop.code(), "run the command again for the rest: " + std::string(stop.what()));
    }
  }

 private:
  [[nodiscard]] std::string progress_text() const {
    return (verb_ == Verb::cancel ? "cancelled " : "retried ") + std::to_string(changed_count_) + " of " +
           plural(total_, "message");
  }

  void change_outboxes() {
    std::optional<Connection> connection;
    for (std::size_t i = next_outbox_++; i < outboxes_.size(); i = next_outbox_++)
      change_outbox(connection, outboxes_[i].first, outboxes_[i].second);
  }

  // Changes one outbox's messages in batches. Retried dead letters need room in the outbox, which only frees
  // up as messages are delivered. So a 429 is retried, with half the batch size in case the messages are
  // large.
  void change_outbox(std::optional<Connection>& connection, const std::string& key,
                     std::span<const std::string> ids) {
    std::size_t most = ids_per_call;
    for (Instant last_progress = cli_.now(); !ids.empty();) {
      const auto batch = ids.first(std::min(most, ids.size()));
      HttpRequest request = request_for_messages(verb_, key, joined(batch, ","));
      request.keep_alive = true;
      if (!connection || !connection->is_open()) connection.emplace(endpoint_, ask_timeout);
      connection->set_timeout(ask_timeout);
      const HttpResponse response = connection->ask(request);
      if (response.status == 429 && cli_.now() < last_progress + outbox_max_wait) {
        most = (most + 1) / 2;
        cli_.sleep(Millis(50));
        continue;
      }
      if (response.status != 404) body_of(response);
      (response.status == 404 ? not_found_count_ : changed_count_) += batch.size();
      ids = ids.subspan(batch.size());
      most = std::min(2 * most, ids_per_call);
      last_progress = cli_.now();
    }
  }

  const Context& cli_;
  const Endpoint endpoint_ = api_address(cli_);
  const Verb verb_;
  const std::size_t total_;
  std::vector<std::pair<std::string, std::vector<std::string>>> outboxes_;
  std::atomic<std::size_t> next_outbox_ = 0, changed_count_ = 0, not_found_count_ = 0;
};

Json list_filtered(const Context& cli) {
  std::string path = "/v1/messages?failing=";
  path += cli.has("--failing") || cli.has("--retry-all") ? "true" : "false";
  if (!cli.words.empty()) path += "&key=" + http::percent_encode(cli.words.front());
  for (const std::string flag : std::span(message_filters).subspan(1))
    for (const std::string& value : cli.all(flag))
      path += "&" + flag.substr(2) + "=" + http::percent_encode(value);
  return fetch_all(cli, path, "messages");
}

void act_on_one_message(const Context& cli, const std::string& flag) {
  if (cli.words.empty())
    throw Stop(
        usage,
        "specify the key that the message is stored under: ringside messages KEY --cancel|--retry|--show ID");
  HttpRequest request = request_for_messages(flag == "--retry" ? Verb::retry : Verb::cancel,
                                             cli.words.front(), http::percent_encode(*cli.get(flag)));
  if (const auto receiver = cli.get("--receiver"))
    request.target += "?receiver=" + http::percent_encode(*receiver);
  if (flag != "--show") return void(body_of(fetch(api_address(cli), request)));
  show(cli, {request.target}, "", [](const Json& message) {
    std::vector<std::vector<std::string>> rows;
    for (const auto& item : message.items())
      rows.push_back({item.key(), text_at(message, item.key().c_str())});
    return table(rows);
  });
}

void pause_or_resume(const Context& cli, const std::string& flag) {
  const std::string path = *cli.get(flag);
  if (!cli.words.empty()) throw Stop(usage, flag + " applies to the messages of all keys; leave out the key");
  if (!path.starts_with('/') || printable(path) != path || path.find(' ') != path.npos)
    throw Stop(usage, "the path must begin with a slash, and be percent-encoded");
  body_of(fetch(api_address(cli), {"/v1/pauses" + path, flag == "--pause" ? "PUT" : "DELETE"}));
}

// Lists the messages that match `filter`, except socket events. Also includes the `on_dead` notifications of
// any dead letters among them, because a notification contains a copy of the dead letter's body.
Json list_incoming(const Context& cli, const std::string& filter) {
  Json listed = Json::array();
  for (const Json& item : fetch_all(cli, "/v1/messages?" + filter, "messages"))
    if (!item.contains("socket_event")) listed.push_back(item);  // erasing a key closes its sockets anyway
  std::map<std::string, std::set<std::string>> notices;  // the names of on_dead notifications, by outbox key
  for (const Json& item : listed)
    if (item.at("state") == "dead" && item.contains("on_dead"))
      notices[listed_key(item)].insert("dead:" + text_at(item, "id"));
  for (const Json& item : listed)
    if (const auto at = notices.find(listed_key(item)); at != notices.end())
      at->second.erase(text_or(item, "name", ""));
  for (const auto& [key, names] : notices)
    for (const Json& item : fetch_all(cli, "/v1/messages?key=" + http::percent_encode(key), "messages"))
      if (names.contains(text_or(item, "name", ""))) listed.push_back(item);
  return listed;
}

std::string render_queues(const Json& listed) {
  std::vector<std::vector<std::string>> rows{
      {"QUEUE", "STATE", "DUE", "AGE", "RATE", "SCHEDULED", "FAILING", "DEAD", "LIMITS"}};
  for (const Json& queue : listed) {
    const std::chrono::seconds age(queue.at("oldest_due_seconds").get<std::int64_t>());
    std::vector<std::string> given;
    if (queue.contains("concurrency")) given.push_back(text_at(queue, "concurrency") + " at once");
    if (queue.contains("rate")) given.push_back(text_at(queue, "rate"));
    rows.push_back({text_at(queue, "name"), text_at(queue, "state"), text_at(queue, "due"),
                    queue.at("due") == 0 ? "-" : print_duration(age),
                    text_at(queue, "started_last_minute") + "/1m", text_at(queue, "scheduled"),
                    text_at(queue, "failing"), text_at(queue, "dead"),
                    given.empty() ? "-" : joined(given, ", ")});
  }
  return table(rows);
}

}  // namespace

void queues(const Context& cli) {
  cli.allow_one_of({"--pause", "--resume"});
  for (const std::string flag : {"--pause", "--resume"}) {
    if (!cli.has(flag)) continue;
    if (cli.all(flag).size() > 1 || !cli.words.empty())
      throw Stop(usage, flag + " takes one queue, or one prefix followed by *");
    const std::string target = "/v1/pauses?queue=" + http::percent_encode(*cli.get(flag));
    return void(body_of(fetch(api_address(cli), {target, flag == "--pause" ? "PUT" : "DELETE"})));
  }
  std::string path = "/v1/queues?limit=" + std::to_string(limits::state_list);
  if (!cli.words.empty()) path += "&prefix=" + http::percent_encode(cli.words.front());
  const Json listed = fetch_all(cli, path, "queues");
  print(cli, Json{{"queues", listed}}.dump(), "queues", [&] { return render_queues(listed); });
}

void schedules(const Context& cli) {
  std::string path = "/v1/messages?repeating=true";
  if (!cli.words.empty()) path += "&prefix=" + http::percent_encode(cli.words.front());
  const Json listed = fetch_all(cli, path, "messages");
  print(cli, Json{{"messages", listed}}.dump(), "messages", [&] { return render_schedules(listed); });
}

void failures(const Context& cli) {
  if (cli.has("--turns"))
    return void(show(cli, {"/v1/failed-turns"}, "failed_turns", render_newest_failed_turns));
  show(cli, {"/v1/failures"}, "failures", render_failures);
}

void messages(const Context& cli) {
  cli.allow_one_of({"--show", "--cancel", "--retry", "--cancel-all", "--retry-all", "--pause", "--resume"});
  if (!cli.words.empty() && cli.words.front().empty()) throw Stop(usage, "the key is empty");
  const bool changes_all = cli.has("--cancel-all") || cli.has("--retry-all");
  if (!changes_all && (cli.has("--dry-run") || cli.has("--yes")))
    throw Stop(usage, "--dry-run and --yes can only be used with --cancel-all or --retry-all");
  for (const std::string flag : {"--show", "--cancel", "--retry", "--pause", "--resume"}) {
    if (!cli.has(flag)) continue;
    if (cli.all(flag).size() > 1) throw Stop(usage, flag + " is given more than once");
    const bool is_for_path = flag == "--pause" || flag == "--resume";
    for (const std::string_view filter : message_filters)
      if (is_for_path || filter != "--receiver") cli.allow_one_of({filter, flag});
    return is_for_path ? pause_or_resume(cli, flag) : act_on_one_message(cli, flag);
  }

  const Json listed = list_filtered(cli);
  if (changes_all && listed.empty()) throw Stop(not_found, "no message matches");
  if (!changes_all || cli.has("--dry-run"))
    print(cli, Json{{"messages", listed}}.dump(), "messages", [&] { return render_messages(listed); });
  if (!changes_all) return;
  const Verb verb = cli.has("--cancel-all") ? Verb::cancel : Verb::retry;
  if (cli.has("--dry-run")) {
    cli.err << (verb == Verb::cancel ? "would cancel " : "would retry ") << plural(listed.size(), "message")
            << "\n";
    return;
  }
  if (verb == Verb::cancel && listed.size() > 1)
    confirm_deletion(cli, "Cancel " + plural(listed.size(), "message") + "?", "nothing was cancelled");
  BulkChange(cli, verb, listed).run();
}

bool cancel_incoming(const Context& cli, const std::string& filter) {
  const Json listed = list_incoming(cli, filter);
  if (!listed.empty()) BulkChange(cli, Verb::cancel, listed).run();
  return !listed.empty();
}

// A failure to list is only a warning: listing needs all of the store's servers, whereas the erase that has
// just succeeded needed only one.
void warn_of_incoming(const Context& cli, const std::string& filter) {
  constexpr std::ptrdiff_t shown = 20;
  const auto listed = attempt([&] { return list_incoming(cli, filter).get<std::vector<Json>>(); });
  if (!listed)
    cli.err << "other keys may have messages that would recreate the state: " << listed.error().what()
            << "\n";
  if (!listed || listed->empty()) return;
  cli.err << plural(listed->size(), "message")
          << " from other keys could recreate the state; run the command again with "
          << "--cancel-incoming to prevent that\n"
          << render_messages(
                 std::vector(listed->begin(), listed->begin() + std::min(shown, std::ssize(*listed))));
}

}  // namespace ringside::cli

// Commands about a single node:
// - `status` and `wait` report its state.
// - `labels`, `weight`, `reload` and `log-level` change its settings.
// - `drain` and `leave` take it out of the ring without losing requests, and show the progress.
#include <algorithm>
#include <utility>

#include "daemon/api/json_body.hpp"
#include "daemon/base/joined.hpp"
#include "daemon/base/text.hpp"
#include "daemon/cli/http_client.hpp"
#include "daemon/cli/render.hpp"
#include "proto/http/message.hpp"

namespace ringside::cli {
namespace {

constexpr Millis poll_interval{100};
// The last poll of wait() may time out merely because the deadline is near. If it had less time than this,
// wait() reports the previous poll's result instead.
constexpr Millis slow_poll{1000};
constexpr Millis drain_poll_interval{200};
constexpr Millis stable_time{3'000};  // 15 default gossip periods, so a change can reach all members

// Returns why a condition is not met, or "" if it is met. Throws Stop if the node gives no usable response.
using Condition = std::function<std::string(const Endpoint&, Millis timeout)>;

// Checks a condition that the node itself evaluates at `path`: 204 means met, and a 503 lists the reasons.
std::string check_health(const std::string& path, const Endpoint& at, Millis timeout) {
  const auto response = fetch(at, {path}, timeout);
  if (response.status == 204) return "";
  if (response.status != 503) throw Stop(failed, problem_text(response));
  const Json body = Json::parse(response.body, nullptr, false);
  const std::string reasons =
      body.contains("reasons") ? joined(body["reasons"].get<std::vector<std::string>>(), "; ") : "";
  return "not ready: " + (reasons.empty() ? "the node gave no reason" : reasons);
}

Json read_members(const Endpoint& at, Millis timeout) {
  return Json::parse(body_of(fetch(at, {"/v1/members"}, timeout)));
}

// Returns "" if `wanted` members are alive with their apps up, else the reason why not. A member without an
// app, which only forwards, counts too.
std::string check_members(const Json& page, std::int64_t wanted) {
  std::int64_t ready = 0;
  std::string down;
  for (const Json& member : page.at("members")) {
    if (member.at("status") != "alive") continue;
    if (member.at("app") == "down")
      down += (down.empty() ? "; the app is down on " : ", ") + text_at(member, "name");
    else
      ++ready;
  }
  if (ready >= wanted) return "";
  return std::to_string(ready) + " of " + std::to_string(wanted) + " members are ready" + down;
}

// A Condition: the node is ready, suspects no member, and has seen no member or ring change for stable_time.
struct StabilityCheck {
  const Context& cli;
  std::string last_fingerprint{};  // members and ring at the previous poll; empty: that poll failed
  Instant since{};

  std::string operator()(const Endpoint& at, Millis timeout) {
    const Instant now = cli.now();
    const std::string before = std::exchange(last_fingerprint, "");
    if (auto why_not = check_health("/v1/readyz", at, timeout); !why_not.empty()) return why_not;
    const Json page = read_members(at, timeout);
    std::string fingerprint = text_at(page, "checksum");
    for (const Json& member : page.at("members")) {
      if (member.at("status") == "suspect") return text_at(member, "name") + " is suspect";
      fingerprint += member.at("in_ring").get<bool>() ? '1' : '0';
    }
    last_fingerprint = fingerprint;
    if (last_fingerprint != before) since = now;
    if (now - since >= stable_time) return "";
    return "members or ring changed less than " + print_duration(stable_time) + " ago";
  }
};

Condition parse_condition(const Context& cli, const std::string& text) {
  if (text == "stable") return StabilityCheck{cli};
  if (text == "ready" || text == "outbound") return std::bind_front(check_health, "/v1/" + text + "z");
  const auto count = parse_integer(text.starts_with("members=") ? text.substr(8) : "");
  if (!count || *count < 1)
    throw Stop(usage, "--for takes ready, outbound, stable or members=N, not " + quote(text));
  return [wanted = *count](const Endpoint& at, Millis timeout) {
    const Json page = read_members(at, timeout);
    const std::string why_not = check_members(page, wanted);
    const bool own_app_is_down = std::ranges::any_of(page.at("members"), [](const Json& member) {
      return member.at("self").get<bool>() && member.at("app") == "down";
    });
    const std::string own_reason =
        !why_not.empty() && own_app_is_down ? check_health("/v1/readyz", at, timeout) : "";
    return own_reason.empty() ? why_not : why_not + "; this member is " + own_reason;
  };
}

std::string label_lines(const Json& self) {
  return joined(self.at("labels").items(), "",
                [](const auto& label) { return label.key() + "=" + std::string(label.value()) + "\n"; });
}

void get_labels(const Context& cli) {
  const Json self = ask(cli, {"/v1/self"});
  const Json& labels = self.at("labels");
  if (cli.words.size() == 1) return print(cli, labels.dump(), "", [&] { return label_lines(self); });
  const std::string& key = cli.words[1];
  if (!labels.contains(key)) throw Stop(not_found, "the node has no label " + quote(key));
  cli.out << labels.at(key).get<std::string>() << "\n";
}

// Returns a report on whether the members that responded have the same checksums, or "" for a one-member
// cluster.
std::string render_agreement(const Json& cluster) {
  if (cluster.at("asked") == 1) return {};
  Json answered = Json::array();
  for (const Json& member : cluster.at("members")) {
    // A member that has left gets gossip less often, so its checksums may lag without harm.
    const bool has_left = text_or(member, "status", "") == "leave" && !member.value("self", false);
    if (!member.at("report").is_null() && !has_left) answered.push_back(member.at("report").at("self"));
  }
  return "\n" + compare(answered).text + text_at(cluster, "answered") + " of " + text_at(cluster, "asked") +
         " members responded\n";
}

std::string render_cluster_state(const Json& cluster) {
  return render_long_waits(cluster) + render_agreement(cluster);
}

std::string change_line(const Json& change) {
  return text_at(change, "option") + ": " + text_at(change, "from") + " -> " + text_at(change, "to") + " (" +
         text_at(change, "origin") + ")\n";
}

void check_ready(const Context& cli) {
  if (!cli.words.empty()) throw Stop(usage, "--ready checks a single node; specify it with --addr");
  const auto why_not = check_health("/v1/readyz", api_address(cli), ask_timeout);
  if (!why_not.empty()) throw Stop(failed, why_not);
  print(cli, R"({"ready":true})", "", [] { return "ready\n"; });
}

std::string progress_text(const Json& drain) {
  const auto streams = drain.at("streams").get<std::uint64_t>();
  return text_at(drain, "state") + ": " + plural(drain.at("in_flight").get<std::uint64_t>(), "request") +
         (streams == 0 ? "" : " and " + plural(streams, "stream")) + " at the app";
}

std::string drained_text(const Json& drain) {
  const auto aborted = drain.value("cut", std::uint64_t{0});
  return (aborted == 0
              ? "drained: the app has no requests left"
              : "drained: " + plural(aborted, "request") + " had not finished in time and " +
                    (aborted == 1 ? "was" : "were") + " aborted, but the app may still be working on " +
                    (aborted == 1 ? "it" : "them")) +
         "; `ringside drain --cancel` returns the node to the ring";
}

// Sends the request `start` and shows the drain's progress until the node is drained. If `is_leaving` is
// true, continues until the node stops responding.
void follow_drain(const Context& cli, const HttpRequest& start, bool is_leaving) {
  const Endpoint api = api_address(cli);
  std::string body = body_of(fetch(api, start));
  Progress progress(cli);
  for (;;) {
    const Json drain = Json::parse(body);
    const std::string state = drain.at("state");
    if (state == "none") {
      progress.done("");
      throw Stop(failed, "the drain was cancelled");
    }
    if (state == "drained" && !is_leaving) {
      progress.done(drained_text(drain));
      break;
    }
    progress.show(progress_text(drain), text_at(drain, "left") + " left");
    cli.sleep(drain_poll_interval);
    auto response = attempt([&] { return fetch(api, {"/v1/drain"}); });
    if (!response && is_leaving) {
      progress.done("left: the node no longer accepts requests, and its daemon is stopping");
      break;
    }
    if (!response || response->status != 200) {
      progress.done("");
      throw failure_of(response);
    }
    body = std::move(response->body);
  }
  if (!wants_text(cli)) cli.out << body;
}

}  // namespace

void status(const Context& cli) {
  if (cli.has("--ready")) return check_ready(cli);
  Json all = Json::array({ask(cli, {"/v1/self"})});
  for (const std::string& word : cli.words) {
    const Endpoint other = api_endpoint(cli, word, quote(word) + " is not an API address: ");
    all.push_back(Json::parse(body_of(fetch(other, {"/v1/self"}))));
  }
  const Agreement agreement = compare(all);
  if (!wants_text(cli))
    for (const Json& self : all) print(cli, api::dump(self), "", {});
  else if (all.size() > 1)
    cli.out << render_self(all.front()) << "\n" << agreement.text;
  else
    cli.out << render_self(all.front()) << render_cluster_state(ask(cli, {"/v1/cluster"}));
  if (!agreement.agrees) throw Stop(failed);
}

void wait(const Context& cli) {
  const Endpoint at = api_address(cli);
  const Condition condition = parse_condition(cli, cli.get("--for").value_or("ready"));
  const Millis timeout = cli.duration("--timeout", Millis{30'000});
  const Instant deadline = cli.now() + timeout;
  for (std::string printed_reason;; cli.sleep(poll_interval)) {
    const auto left = std::chrono::ceil<Millis>(deadline - cli.now());
    const auto checked = attempt([&] { return condition(at, std::clamp(left, Millis{1}, ask_timeout)); });
    // A failed request does not end the wait, because the node may not have started yet.
    std::string why_not = checked ? *checked : checked.error().what();
    const bool cut_short = !checked && checked.error().code() == timed_out && left < slow_poll;
    if (cut_short && !printed_reason.empty()) why_not = printed_reason;
    if (why_not.empty()) return;
    // The "not reachable" error ends with advice after a semicolon. Cut that off, because it would be
    // misleading while the daemon is still starting.
    const bool is_absent = !checked && checked.error().code() == not_reachable;
    if (std::exchange(printed_reason, why_not) != why_not)
      cli.err << "waiting: " << why_not.substr(0, is_absent ? why_not.find("; ") : why_not.npos) << "\n"
              << std::flush;
    if (cli.now() + poll_interval >= deadline)
      throw Stop(timed_out, "gave up after " + print_duration(timeout) + ": " + why_not);
  }
}

void labels(const Context& cli) {
  const std::string& what = cli.words[0];
  const std::span<const std::string> words = std::span(cli.words).subspan(1);
  if (what == "get" && words.size() <= 1) return get_labels(cli);
  if ((what != "set" && what != "rm") || words.empty())
    throw Stop(
        usage,
        "use `ringside labels get [KEY]`, `ringside labels set KEY=VALUE...` or `ringside labels rm KEY...`");
  Json wanted = Json::object();
  for (const std::string& word : words) {
    const auto equals = word.find('=');
    if (what == "rm")
      wanted[word] = nullptr;
    else if (equals == word.npos)
      throw Stop(usage, "a label must be KEY=VALUE, not '" + word + "'");
    else
      wanted[word.substr(0, equals)] = word.substr(equals + 1);
  }
  show(cli, {"/v1/self", "PATCH", {{"labels", wanted}}}, "", label_lines);
}

void weight(const Context& cli) {
  const auto wanted = parse_integer(cli.words[0]);
  if (!wanted) throw Stop(usage, "the weight must be a whole number, not " + quote(cli.words[0]));
  show(cli, {"/v1/self", "PATCH", {{"weight", *wanted}}}, "",
       [](const Json& self) { return "the weight is " + text_at(self, "weight") + "; keys are moving\n"; });
}

void reload(const Context& cli) {
  show(cli, {"/v1/reload", "POST"}, "", [](const Json& done) {
    std::string out;
    for (const Json& change : done.at("applied")) out += "applied        " + change_line(change);
    for (const Json& change : done.at("needs_restart")) out += "needs restart  " + change_line(change);
    return out.empty() ? "no setting has changed; keys and tokens were reloaded\n" : out;
  });
}

void log_level(const Context& cli) {
  show(cli, {"/v1/log-level", "PUT", {{"level", cli.words[0]}}}, "", [](const Json& done) {
    return "the log level is " + text_at(done, "level") + ", it was " + text_at(done, "before") + "\n";
  });
}

void drain(const Context& cli) {
  cli.allow_one_of({"--cancel", "--timeout"});
  const std::string timeout = print_duration(cli.duration("--timeout", Millis{}));
  const Json body = cli.has("--timeout") ? Json{{"timeout", timeout}} : Json();
  if (!cli.has("--cancel")) return follow_drain(cli, {"/v1/drain", "POST", body}, false);
  body_of(fetch(api_address(cli), {"/v1/drain", "DELETE"}));
  print(cli, R"({"state":"none"})", "", [] { return "the node is back in the ring\n"; });
}

void leave(const Context& cli) {
  const std::string timeout = print_duration(cli.duration("--timeout", Millis{}));
  const std::string query = cli.has("--timeout") ? "?wait=" + http::percent_encode(timeout) : "";
  follow_drain(cli, {"/v1/leave" + query, "POST"}, true);
}

}  // namespace ringside::cli

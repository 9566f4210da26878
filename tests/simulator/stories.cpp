// The work of clients that needs a key of its own. A story ends at the first step whose result is unknown.
#include <algorithm>

#include "tests/simulator/checks.hpp"
#include "tests/simulator/clients.hpp"

namespace ringside::simulator {
namespace {

constexpr Duration stay_time = 3s;  // as in the routes of cluster.cpp

std::string message_path(const Call& sent) {
  constexpr std::string_view name = R"("id":")";
  const std::string& body = sent.response.body;
  const std::size_t begin = body.find(name) + name.size();
  return "/v1/messages/" + sent.key + "/" + body.substr(begin, body.find('"', begin) - begin);
}

}  // namespace

void Clients::erase(const std::string& key) {
  const std::string value = "/v1/state/" + key, stream = "/v1/stream/" + key;
  for (const std::string& target : {value, stream})
    if (!call({key}, {"PUT", target, {{"content-type", "text/plain"}}, "secret"}).response.is_success())
      return;
  sleep(between(rng_, 0s, 5s));
  const Call& erasure = call({key}, {"POST", value + "?erase=true"});
  if (!erasure.response.is_success()) return;
  for (const std::string& target : {value, stream}) {
    sleep(between(rng_, 0s, 3s));
    if (const Call& read = call({key}, {"GET", target}); read.response.is_success())
      report_outdated(history_, read, erasure.span, erasure.response.field("ringside-owner"), "the erasure");
  }
}

void Clients::expire(const std::string& key) {
  const Call& put = call({key}, {"PUT", "/v1/state/" + key, {{"ringside-state-ttl", "4s"}}, "brief"});
  if (!put.response.is_success()) return;
  for (int i = 0; i < 3; ++i) {
    sleep(between(rng_, 0s, 4s));
    const Call& read = call({key}, {"GET", "/v1/state/" + key});
    const Duration error = clock_error(history_, read.span);
    if (read.response.status == 404 && read.span.end < put.span.begin + 4s - error)
      report_outdated(history_, read, put.span, put.response.field("ringside-owner"), "the PUT");
    if (read.response.is_success() && read.span.begin > put.span.end + 4s + error)
      report("expired_value_read", key, "a value with a TTL of 4 s is still there");
  }
}

// Several clients begin the key at once, and the app refuses some of them.
void Clients::stay(const std::string& key) {
  for (auto others = rng_.below(3); others > 0; --others)
    start([this, key] {
      sleep(between(rng_, 0s, 5ms));
      const Script script{between(rng_, 0s, 20ms), Script::Writes::nothing, rng_.chance(1, 2) ? 403 : 200};
      route(history_.add({Operation::Kind::get, key, script}), "/stay/");
    });
  use_session(key, "/stay/", "", now());
}

void Clients::learn(const std::string& key) {
  const Call& made = call({key}, {"POST", "/learn/new/" + key});
  if (made.response.is_success()) use_session(key, "/learn/keys/", made.response.body, made.span.begin);
}

// `holder` was using the key at the time `used`; empty: nobody. A session ends before a drain could cut it.
void Clients::use_session(const std::string& key, const std::string& prefix, std::string holder, Time used) {
  for (const Time end = now() + between(rng_, 1s, 12s); now() < end; sleep(between(rng_, 0s, 2s))) {
    const Duration longest = sometimes(Work::long_turns, 5) ? 5000ms : 20ms;
    if (!holder.empty() && sometimes(Work::messages, 3))
      send(history_.add({.kind = Operation::Kind::message, .key = key, .delay = Millis(rng_.below(2000))}));
    const bool renews = holder.empty() || rng_.chance(3, 4);
    const Operation& operation = history_.add({Operation::Kind::post, key, {between(rng_, 0s, longest)}});
    const Call& served = route(operation, renews ? prefix : "");
    if (!served.response.is_success()) return;
    const Run& run = history_.run(id_in(served.response.body));
    if (!holder.empty() && run.span.begin >= used + stay_time) return;
    if (!holder.empty() && run.host != holder && !history_.has_failure(served.span))
      return report("staying_key_moved", key,
                    "it was in use at " + holder + ", and " + run.host + " has served it");
    holder = run.host;
    if (renews) used = run.span.end;
  }
}

// Cancels a message before it is due, or replaces it by its name.
void Clients::withdraw_message(const std::string& key) {
  const Fields name{{"ringside-name", "reminder"}};
  Operation& first = history_.add({.kind = Operation::Kind::message, .key = key, .delay = 8s});
  const Call& sent = send(first, name);
  if (!sent.response.is_success()) return;
  sleep(between(rng_, 0s, 4s));
  first.promise = Operation::Promise::none;
  const Call& withdrawn = rng_.chance(1, 2) ? call({key}, {"DELETE", message_path(sent)})
                                            : send(history_.add({Operation::Kind::message, key}), name);
  if (withdrawn.response.is_success() &&
      now() < first.began + first.delay - clock_error(history_, withdrawn.span))
    first.promise = Operation::Promise::never_arrives;
}

// If its first deliveries fail, the message misses some of its times.
void Clients::repeat_message(const std::string& key) {
  const Script script{.takes = 200ms, .failing_runs = rng_.chance(1, 2) ? 2 : 0};
  Operation& message =
      history_.add({.kind = Operation::Kind::message, .key = key, .script = script, .period = 1s});
  const Call& sent = send(message, {{"idempotency-key", key}});
  message.promise = Operation::Promise::none;
  if (!sent.response.is_success()) return;
  sleep(8s);
  insist({key}, {"DELETE", message_path(sent)});
  if (!history_.is_calm({sent.span.begin, now()})) return;

  std::vector<Time> delivered;
  for (const Run& run : history_.runs)
    if (run.operation == message.id && run.status == 200) delivered.push_back(run.span.begin);
  if (delivered.size() < (script.failing_runs == 0 ? 8 : 4))
    return report("period_missed", key, "a message has skipped some of 8 periods");
  // The second delivery may have waited for the first.
  const Time origin = sent.span.begin - clock_error(history_, sent.span);
  for (const Time at : std::span(delivered).subspan(2))
    if ((at - origin) % message.period > sent.span.end - origin + 100ms)
      return report("period_missed", key,
                    "the delivery at " + seconds(at) + " is not at a multiple of the period");
}

// A dead message is not sent again, and does not block the next one.
void Clients::refuse_message(const std::string& key) {
  Operation& refused = history_.add({Operation::Kind::message, key, {.status = 400}});
  send(refused);
  refused.promise = Operation::Promise::never_arrives;
  sleep(between(rng_, 0s, 2s));
  send(history_.add({Operation::Kind::message, key}));
  sleep(3s);
  if (history_.is_calm({refused.began, now()}) &&
      std::ranges::count(history_.runs, refused.id, &Run::operation) != 1)
    report("dead_message_sent", key, "a message that the app refuses did not come exactly once");
}

}  // namespace ringside::simulator

// The work of clients that needs a key of its own. A story ends at the first step whose result is unknown.
#include "tests/simulator/checks.hpp"
#include "tests/simulator/clients.hpp"

namespace ringside::simulator {
namespace {

constexpr Duration stay_time = 3s;  // as in the routes of cluster.cpp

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

}  // namespace ringside::simulator

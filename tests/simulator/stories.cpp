// The work of clients that needs a key of its own. A story ends at the first step whose result is unknown.
#include "tests/simulator/checks.hpp"
#include "tests/simulator/clients.hpp"

namespace ringside::simulator {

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

}  // namespace ringside::simulator

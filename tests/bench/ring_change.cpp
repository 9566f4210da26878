// What a change of the ring costs a node with 250,000 keys, and for how long it can block a request for a
// key. The functions measured are the daemon's own, called as it calls them.
//
//   bench_ring_change      prints one line of JSON for each kind of key, change of the ring and step
//
// `longest_lock_us` is the longest time for which one lock was held, and `total_ms` is the time of the whole
// step. Both are CPU time of the thread, so preemption does not count. No time makes the program fail.
//
// The linker redirects the daemon's calls of pthread_mutex_lock and pthread_mutex_unlock to this file
// (--wrap). Reading the clock for each lock is slow, so the total comes from a second run that does not time
// the locks.
#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <ctime>
#include <deque>
#include <iostream>
#include <stdexcept>
#include <string>
#include <vector>

#include "daemon/key_service/key_service.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/ownership/placement.hpp"
#if RINGSIDE_DAPR
#include "daemon/dapr/actors.hpp"
#endif

namespace {

using namespace ringside;
using std::chrono::nanoseconds;

constexpr std::size_t key_count = 250'000;
constexpr std::size_t keys_in_use_elsewhere = 1000;  // about as many as a member has requests in flight
constexpr std::string_view self = "a:1";

nanoseconds cpu_time() {
  timespec time{};
  ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return std::chrono::seconds(time.tv_sec) + nanoseconds(time.tv_nsec);
}

struct Locks {
  bool are_timed = false;
  int held = 0;  // a lock that is taken under another one counts as part of it
  std::size_t count = 0;
  nanoseconds since{}, longest{};
};
thread_local Locks locks;

std::vector<std::string> key_names(std::size_t count) {
  std::vector<std::string> names;
  for (std::size_t i = 0; i < count; ++i) names.push_back("dapr/Counter/" + std::to_string(1'000'000 + i));
  return names;
}

struct Node {
  obs::StateMetrics metrics;
  keys::KeyService service{{.settings = {.memory = 1 << 30}, .gives_turns = true}, metrics, 1, 1};
  std::vector<ownership::HeldBy> claims{{"b", {}}};  // what the other members answer after each change
#if RINGSIDE_DAPR
  dapr::Actors::Totals totals;
  std::deque<dapr::Actors> actors;  // of each shard
#endif
};

// --- the kinds of keys

void add_cached_rows(Node& node) {
  const Now now = net::now();
  const keys::Loaded row{{{1}, keys::Value::make("1")}, std::vector<keys::ResponseId>()};
  for (const std::string& key : key_names(key_count))
    node.service.with_key(key, [&](keys::Table& table) {
      keys::StateSnapshot snapshot;
      std::vector<keys::WantedRow> wanted;
      static_cast<void>(table.begin(key, {.id = {1}, .ownership = 1}, now, snapshot));
      table.read(std::span(&row, table.take_reads(wanted, now.steady)), now);
      static_cast<void>(table.take_events());
      table.end(key, {1}, now);
    });
  if (node.metrics.keys.value() != key_count) throw std::runtime_error("not all rows are cached");
}

void add_pins(Node& node) {
  for (const std::string& key : key_names(key_count))
    node.service.use_pin(key, [now = Clock::now()](ownership::Pin& pin) {
      pin.enter(ownership::PinUse::request, now);
      pin.leave(limits::pin_idle, now);
    });
}

// The first change creates their records, and the second one finds them.
void add_claims(Node& node) {
  node.claims.front().keys = key_names(key_count);
}

#if RINGSIDE_DAPR
void add_actors(Node& node) {
  node.service.in_shards(keys::all_shards, [&](keys::Table& table, std::size_t) {
    node.actors.emplace_back(table, node.totals, dapr::Actors::Limits{.actors = 2 * key_count})
        .set_history(dapr::Actors::History::fresh);
  });
  const dapr::ActorType type{
      .name = "Counter", .keys = "dapr/Counter/", .idle_timeout = std::chrono::hours(1), .stack_depth = 1};
  for (const std::string& key : key_names(key_count)) {
    const std::size_t shard = node.service.shard_of(ring::fingerprint32(key));
    node.service.in_shard(shard, [&](keys::Table&) {
      if (node.actors[shard].enter(key, 0, 0, type, Clock::now()) != dapr::Actors::Verdict::admitted)
        throw std::runtime_error("the actor " + key + " was refused");
      node.actors[shard].leave(key, 0, 200, Clock::now());
    });
  }
}

// As dapr::Service::on_view(), with the actor's type at all members.
void release_actors(Node& node, const ring::Snapshot& ring) {
  const Instant now = Clock::now();
  node.service.scan(keys::Table::List::resident, [&](keys::Table&, keys::Key& key) {
    if (!dapr::Actors::has_record(key)) return;
    const ownership::Place place = ownership::place(
        key.name, ring::fingerprint32(key.name),
        {.ring = ring, .self = self, .can_host = [](std::string_view, const ownership::Layout*) {
           return true;
         }});
    if (place.member.address != self) node.actors[node.service.shard_of(key.hash)].release(key, now);
  });
}
#endif

// --- the changes

struct Step {
  std::string change, name;
  Locks locks;
  nanoseconds total;
};

// This node is alone at first. Then two members join, one after the other.
std::vector<Step> run(void (*add_keys)(Node&), bool times_locks) {
  Node node;
  add_keys(node);
  std::vector<Step> steps;
  std::vector<ring::Server> servers{{"a", std::string(self)}};
  for (const std::string member : {"b", "c"}) {
    servers.push_back({member, member + ":1"});
    const ring::SnapshotPtr ring = ring::build(servers, 100, servers.size());
    std::vector<std::string> in_use = key_names(keys_in_use_elsewhere);
    const auto measure = [&](const char* name, const auto& step) {
      locks = {.are_timed = times_locks};
      const nanoseconds start = cpu_time();
      step();
      const nanoseconds total = cpu_time() - start;
      steps.push_back({member + " joins", name, std::exchange(locks, {}), total});
    };

    measure("report", [&] {
      static_cast<void>(node.service.report(
          [&](std::string_view key) { return ring->server(*ring->owner(key)).name == member; }));
    });
    measure("take_claims", [&] { static_cast<void>(node.service.take_claims(node.claims, Clock::now())); });
    measure("take_over", [&] {
      for (const std::string& key : in_use) node.service.await_release(key, member);
      for (const std::string& key : in_use) node.service.take_over({key});
    });
#if RINGSIDE_DAPR
    measure("scan", [&] { release_actors(node, *ring); });
#endif
  }
  return steps;
}

void print(std::string_view kind, void (*add_keys)(Node&)) {
  const std::vector<Step> timed = run(add_keys, true), plain = run(add_keys, false);
  for (std::size_t i = 0; i < timed.size(); ++i) {
    const Step& step = timed[i];
    if (i == 0 && step.locks.count == 0)  // report() locks every shard; another step may need no lock
      throw std::runtime_error("no lock was seen; link with --wrap as in CMakeLists.txt");
    std::cout << R"({"keys": ")" << kind << R"(", "change": ")" << step.change << R"(", "step": ")"
              << step.name << R"(", "locks": )" << step.locks.count << R"(, "longest_lock_us": )"
              << std::chrono::duration<double, std::micro>(step.locks.longest).count() << R"(, "total_ms": )"
              << std::chrono::duration<double, std::milli>(plain[i].total).count() << "}\n";
  }
}

}  // namespace

// NOLINTBEGIN(bugprone-reserved-identifier,readability-identifier-naming): the linker prescribes these names
extern "C" {
int __real_pthread_mutex_lock(pthread_mutex_t*);
int __real_pthread_mutex_unlock(pthread_mutex_t*);

[[gnu::used]] int __wrap_pthread_mutex_lock(pthread_mutex_t* mutex) {
  const int result = __real_pthread_mutex_lock(mutex);
  if (locks.are_timed && locks.held++ == 0) locks.since = cpu_time();
  return result;
}

[[gnu::used]] int __wrap_pthread_mutex_unlock(pthread_mutex_t* mutex) {
  if (locks.are_timed && --locks.held == 0) {
    locks.longest = std::max(locks.longest, cpu_time() - locks.since);
    ++locks.count;
  }
  return __real_pthread_mutex_unlock(mutex);
}
}
// NOLINTEND(bugprone-reserved-identifier,readability-identifier-naming)

int main() try {
  print("cached", add_cached_rows);
  print("held", add_pins);
  print("claimed", add_claims);
#if RINGSIDE_DAPR
  print("actors", add_actors);
#endif
} catch (const std::exception& error) {
  std::cerr << "bench_ring_change: " << error.what() << '\n';
  return 1;
}

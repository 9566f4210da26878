// The limits of queues, with the PermitBrokers of several members on a virtual network.
#include "daemon/messages/model/permit_broker.hpp"

#include <algorithm>
#include <catch2/catch.hpp>

#include "daemon/base/rng.hpp"
#include "daemon/messages/limits.hpp"

namespace ringside::permit_broker_test {
namespace {

using namespace std::chrono_literals;
using namespace messages;

constexpr Duration latency = 1ms;  // one way

// Members a, b, c and so on, which run each job as soon as they have its permit.
class Members {
 public:
  Members(std::string_view names, PermitLimit given) : limit(given) {
    const ring::SnapshotPtr ring = ring_of(names);
    for (const char name : names) start(name, ring, names);
  }

  static ring::SnapshotPtr ring_of(std::string_view names) {
    std::vector<ring::Server> servers;
    for (const char name : names) servers.push_back({{name}, {name}});
    return ring::build(servers, 100, 1);
  }
  // Returns a queue that has these owners in these rings.
  static std::string queue_of(char owner, std::string_view names, char next_owner,
                              std::string_view next_names) {
    const ring::SnapshotPtr first = ring_of(names), next = ring_of(next_names);
    for (int number = 0;; ++number)
      if (const std::string queue = std::to_string(number);
          first->server(*first->owner(queue)).name[0] == owner &&
          next->server(*next->owner(queue)).name[0] == next_owner)
        return queue;
  }

  void start(char name, ring::SnapshotPtr ring, std::string_view others) {
    const WallTime wall(std::chrono::duration_cast<Millis>(now.time_since_epoch()));
    members_[name] = std::make_shared<Member>(name, cluster_of(name, std::move(ring), others), wall,
                                              [this](std::string_view) { return limit; });
    step(members_[name]);
  }
  void kill(char name) { members_.erase(name); }
  void show(char name, std::string_view in_ring, std::string_view alive) {
    act(name, [&](PermitBroker& broker) { broker.set_cluster(cluster_of(name, ring_of(in_ring), alive)); });
  }
  void act(char name, const std::function<void(PermitBroker&)>& action) {
    action(members_.at(name)->broker);
    step(members_.at(name));
  }
  void add_jobs(char name, const std::string& queue, int count) {
    act(name, [&](PermitBroker& broker) {
      for (int i = 0; i < count; ++i) broker.want(queue);
    });
  }
  void run_for(Duration time) {
    const Instant end = now + time;
    while (!events_.empty() && events_.begin()->first <= end) {
      const auto event = events_.extract(events_.begin());
      now = event.key();
      event.mapped()();
    }
    now = end;
  }
  void after(Duration delay, std::function<void()> event) { events_.emplace(now + delay, std::move(event)); }

  [[nodiscard]] bool is_at_rest() const {
    return events_.empty() &&
           std::ranges::all_of(members_, [](const auto& each) { return each.second->broker.is_empty(); });
  }
  [[nodiscard]] std::int64_t running(const std::string& queue) const {
    std::int64_t sum = 0;
    for (const auto& [name, member] : members_) sum += member->running[queue];
    return sum;
  }

  PermitLimit limit;
  Duration job_time = 10ms;
  std::string stalled;              // these members start nothing
  std::uint64_t faults_in_100 = 0;  // calls that fail, of which some arrive anyway, possibly much later
  Rng rng{1};
  Instant now{1h};
  std::vector<Instant> starts;
  std::map<char, int> starts_at;
  std::int64_t most_running = 0, calls = 0, unstarted = 0;

 private:
  struct Member {
    Member(char own_name, PermitBroker::Cluster cluster, WallTime started, FindPermitLimit find)
        : name(own_name), broker(std::move(cluster), started, std::move(find)) {}
    char name;
    PermitBroker broker;
    Instant wake_at = never;
    std::map<std::string, std::int64_t> running;
  };
  using MemberPtr = std::shared_ptr<Member>;

  static PermitBroker::Cluster cluster_of(char self, ring::SnapshotPtr ring, std::string_view alive) {
    PermitBroker::Cluster cluster{{self}, std::move(ring), {}};
    for (const char name : alive)
      if (name != self) cluster.members.push_back({name});
    return cluster;
  }

  // Runs the action later, unless the member has been killed by then.
  void later(const MemberPtr& member, Duration delay, std::function<void(Member&)> action) {
    after(delay, [this, weak = std::weak_ptr(member), action] {
      const MemberPtr alive = weak.lock();
      if (!alive) return;
      action(*alive);
      step(alive);
    });
  }

  void step(const MemberPtr& member) {
    const PermitBroker::Output output = member->broker.step(now);
    if (output.wake_at < member->wake_at) {
      member->wake_at = output.wake_at;
      later(member, output.wake_at - now, [at = output.wake_at](Member& self) {
        if (self.wake_at == at) self.wake_at = never;
      });
    }
    for (const auto& [to, batch] : output.batches) send(member, to, batch);
    for (const PermitGrant& grant : output.granted)
      for (std::int64_t i = 0; i < grant.count; ++i) run_job(member, grant.queue);
  }

  void send(const MemberPtr& member, const std::string& to, const PermitBatch& batch) {
    ++calls;
    const bool is_alive = members_.contains(to[0]), fails = !is_alive || rng.chance(faults_in_100, 100);
    if (is_alive && (!fails || rng.chance(1, 2)))
      later(members_.at(to[0]), fails ? Duration(Millis(rng.below(500))) : latency,
            [this, text = to_string(batch)](Member& receiver) {
              receiver.broker.receive(parse_permit_batch(text).value(), now);
            });
    later(member, 2 * latency, [=, this](Member& self) { self.broker.sent(to, !fails, now); });
  }

  void run_job(const MemberPtr& member, const std::string& queue) {
    if (stalled.find(member->name) != stalled.npos) return void(++unstarted);
    starts.push_back(now);
    ++starts_at[member->name];
    ++member->running[queue];
    most_running = std::max(most_running, running(queue));
    later(member, {}, [=](Member& self) { self.broker.started(queue); });
    later(member, job_time, [=, this](Member& self) {
      --self.running[queue];
      self.broker.release(queue, true, {}, now);
    });
  }

  std::map<char, MemberPtr> members_;
  std::multimap<Instant, std::function<void()>> events_;
};

TEST_CASE("members share a queue's concurrency, and a permit moves on within a round trip", "[permits]") {
  const std::int64_t concurrency = GENERATE(1, 5);
  Members members("abcde", {.concurrency = concurrency});
  for (const char name : std::string("abcde")) members.add_jobs(name, "q", 10'000);
  members.run_for(3s);
  CHECK(members.most_running == concurrency);
  CHECK(std::ssize(members.starts) >= concurrency * (3s / (members.job_time + 4 * latency)));
  for (const auto& [name, count] : members.starts_at) CHECK(count > std::ssize(members.starts) / 8);
}

TEST_CASE("a rate is met, and no second has much more than its share", "[permits]") {
  const int per_second = GENERATE(1, 20, 1000);
  const std::string senders = GENERATE("a", "b", "abcde");
  Members members("abcde", {.interval = Duration(1s) / per_second});
  for (const char name : senders) members.add_jobs(name, "q", 10'000);
  members.run_for(5s);
  CHECK(std::ssize(members.starts) == Approx(5 * per_second).epsilon(0.01));
  for (auto first = members.starts.begin(); first != members.starts.end(); ++first)
    REQUIRE(static_cast<double>(std::lower_bound(first, members.starts.end(), *first + 1s) - first) <=
            per_second * 1.1 + 1);
}

TEST_CASE("a member with a long job still gets its share of a rate", "[permits]") {
  Members members("ab", {.interval = 100ms});
  members.job_time = 1h;
  members.add_jobs('a', "q", 1);
  members.run_for(1s);
  members.job_time = 1ms;
  for (const char name : {'a', 'b'}) members.add_jobs(name, "q", 100);
  members.run_for(2s);
  CHECK(members.starts_at['a'] >= 10);
}

TEST_CASE("a rate holds for jobs that arrive one by one, and unused permits don't count", "[permits]") {
  Members members("a", {.interval = 1min});
  members.stalled = "a";
  members.add_jobs('a', "q", 2);
  members.run_for(1s);
  members.stalled.clear();
  members.act('a', [&](PermitBroker& broker) { broker.release("q", false, {}, members.now); });
  CHECK(members.starts.size() == 1);
  members.run_for(30s);
  members.add_jobs('a', "q", 1);
  members.run_for(28s);
  CHECK(members.starts.size() == 1);
  members.run_for(2s);
  CHECK(members.starts.size() == 2);
}

TEST_CASE("a stalled member doesn't hoard permits", "[permits]") {
  const auto [limit, hoarded] =
      GENERATE(table<PermitLimit, int>({{{.concurrency = 6}, 3}, {{.interval = 1s}, 1}}));
  Members members("ab", limit);
  members.stalled = "a";
  members.add_jobs('a', "q", 100);
  members.run_for(1min);
  members.add_jobs('b', "q", 5);
  members.run_for(5s);
  CHECK(members.unstarted == hoarded);
  CHECK(members.starts.size() == 5);
}

TEST_CASE("a pause stops the queue on all members", "[permits]") {
  Members members("abc", {.concurrency = 1});
  members.stalled = "a";
  members.add_jobs('a', "q", 1);
  members.run_for(1s);
  for (const char name : {'b', 'c'}) members.add_jobs(name, "q", 1);
  members.act('a', [&](PermitBroker& broker) { broker.release("q", false, 30s, members.now); });
  members.run_for(30s - 1ms);
  CHECK(members.starts.empty());
  members.run_for(1s);
  CHECK(members.starts.size() == 2);
}

TEST_CASE("new limits apply to the jobs that are waiting", "[permits]") {
  Members members("ab", {.interval = 1h});
  for (const char name : {'a', 'b'}) members.add_jobs(name, "q", 10);
  members.run_for(1s);
  CHECK(members.starts.size() == 1);
  members.limit = {.concurrency = 3};
  for (const char name : {'a', 'b'}) members.act(name, &PermitBroker::limits_changed);
  members.run_for(1s);
  CHECK(members.starts.size() == 20);
  CHECK(members.most_running == 3);
}

TEST_CASE("a dead member's permits come back", "[permits]") {
  const std::string queue = Members::queue_of('a', "abc", 'a', "ab");
  Members members("abc", {.concurrency = 2});
  members.job_time = 1h;
  members.add_jobs('c', queue, 2);
  members.run_for(1s);
  members.add_jobs('b', queue, 5);
  members.run_for(1min);
  members.kill('c');
  members.run_for(1s);
  CHECK(members.starts_at['b'] == 0);
  SECTION("when it is declared dead") {
    for (const char name : {'a', 'b'}) members.show(name, "ab", "ab");
  }
  SECTION("when it has restarted") {
    members.start('c', Members::ring_of("abc"), "abc");
    members.run_for(limits::permit_heartbeat);
  }
  SECTION("when its lease ends") {
    members.run_for(limits::permit_lease);
  }
  members.run_for(100ms);
  CHECK(members.starts_at['b'] == 2);
}

TEST_CASE("a new owner learns of running jobs before it grants", "[permits]") {
  const std::string queue = Members::queue_of('a', "abc", 'b', "bc");
  Members members("abc", {.concurrency = 2});
  members.job_time = 1min;
  members.add_jobs('c', queue, 1);
  members.run_for(20s);
  members.kill('a');
  members.show('b', "bc", "bc");
  members.add_jobs('b', queue, 5);
  members.run_for(5s);
  CHECK(members.starts_at['b'] == 0);
  SECTION("from a member that is slow to see the new ring") {
    members.show('c', "bc", "bc");
    members.run_for(1s);
    CHECK(members.starts_at['b'] == 1);
  }
  SECTION("but doesn't wait forever") {
    members.kill('c');
    members.run_for(limits::permit_lease);
    CHECK(members.starts_at['b'] == 2);
  }
}

TEST_CASE("lost and late calls, new rings and restarts neither exceed a concurrency nor leak permits",
          "[permits]") {
  Members members("abcd", {.concurrency = 3});
  members.rng = Rng(GENERATE(range<std::uint64_t>(1, 21)));
  members.faults_in_100 = 10;
  members.job_time = 150ms;
  for (const char name : std::string("abc"))
    for (const char* queue : {"p", "q", "r"}) members.add_jobs(name, queue, 50);
  for (int round = 0; round < 12; ++round) {
    std::string ring = "abcd";
    ring.erase(members.rng.below(5), 1);
    for (const char name : std::string("abcd"))
      members.after(Millis(members.rng.below(400)),
                    [&members, name, ring] { members.show(name, ring, "abcd"); });
    members.run_for(Millis(400 + members.rng.below(1000)));
    if (members.rng.chance(1, 3)) members.start('d', Members::ring_of(ring), "abcd");
  }
  members.run_for(2min);
  CHECK(members.most_running == 3);
  CHECK(members.starts.size() == 450);
  CHECK(members.is_at_rest());
}

TEST_CASE("many queues share few calls, and cost nothing once they are idle", "[permits]") {
  Members members("ab", {.concurrency = 1, .interval = 1s});
  members.run_for(1min);
  CHECK(members.calls == 0);
  members.act('a', [](PermitBroker& broker) {
    for (int queue = 0; queue < 10'000; ++queue) broker.want(std::to_string(queue));
  });
  members.run_for(1min);
  CHECK(members.starts.size() == 10'000);
  CHECK(members.calls < 50);
  CHECK(members.is_at_rest());
}

TEST_CASE("a batch of permits survives its encoding, and a malformed one is refused", "[permits]") {
  const PermitBatch batch{"10.0.0.1:7601", 4'000'000'000,           9,         8, 7, true,
                          false,           {{"a:b", 1, 2, 3, 4ms}}, {{"c", 5}}};
  CHECK(parse_permit_batch(to_string(batch)) == batch);
  CHECK(parse_permit_batch(to_string(batch) + "future line\n") == batch);
  for (const char* rest : {"grant q", "grant q -1", "claim q 1 1 0 9999999999"})
    CHECK_FALSE(parse_permit_batch(to_string(batch) + rest));
  CHECK_FALSE(parse_permit_batch("grant q 1\n"));
}

}  // namespace
}  // namespace ringside::permit_broker_test

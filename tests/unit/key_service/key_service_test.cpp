// The keys of a node with their locks and threads: leases, events, claims, scans, timers and the store's threads.
#include "daemon/key_service/key_service.hpp"

#include <boost/asio/executor_work_guard.hpp>
#include <catch2/catch.hpp>
#include <map>
#include <numeric>
#include <set>
#include <thread>

#include "daemon/app/features.hpp"
#include "daemon/key_service/guards.hpp"
#include "daemon/key_service/store_threads.hpp"
#include "daemon/messages/model/outboxes.hpp"
#include "daemon/net/clock.hpp"
#include "tests/support/temp_dir.hpp"

namespace ringside::key_service_test {

using namespace std::chrono_literals;
using namespace keys;
using Names = std::vector<std::string>;
using List = Table::List;

namespace {

constexpr std::size_t many = 250'000;

std::string key_name(std::size_t number) {
  return "key-" + std::to_string(number);
}
bool any_key(std::string_view) {
  return true;
}

struct Worker {
  Worker(KeyService& service, std::size_t number) : access_guards(batch, service, number) {}

  // Returns the number of handlers that have run, such as one for a batch of events.
  std::size_t poll() {
    io.restart();
    return io.poll();
  }

  boost::asio::io_context io;
  net::WriteBatch batch{io};
  AccessGuards access_guards;
};

struct Node {
  explicit Node(bool stored = false, std::size_t worker_count = 2)
      : service({.settings = {.stored = stored, .memory = 1 << 30}, .gives_turns = true}, metrics,
                worker_count, 1) {
    while (workers.size() < worker_count) workers.emplace_back(service, workers.size());
  }

  [[nodiscard]] std::string key_in(std::size_t shard) const {
    for (std::size_t i = 0;; ++i)
      if (service.shard_of(ring::fingerprint32(key_name(i))) == shard) return key_name(i);
  }
  // The request stays open, so the stay lasts however slowly the test runs.
  void hold(std::string_view key) {
    service.use_pin(key, [](ownership::Pin& pin) { pin.enter(ownership::PinUse::request, Clock::now()); });
  }
  // "here", the name of a member, or empty.
  [[nodiscard]] std::string holder(std::string_view key) {
    const ownership::Holder found = service.holder(key, ownership::PinUse::visit, Clock::now());
    return found.here ? "here" : found.member;
  }
  [[nodiscard]] std::map<std::string, Names> losers(const std::vector<ownership::HeldBy>& claims) {
    std::map<std::string, Names> by_member;
    for (const ownership::HeldBy& loser : service.take_claims(claims, Clock::now()))
      REQUIRE(by_member.emplace(loser.member, loser.keys).second);
    return by_member;
  }

  obs::StateMetrics metrics;
  KeyService service;
  std::deque<Worker> workers;
};

// A request that has asked for its key's turn.
struct Request final : AccessGuard::Listener {
  Request(Worker& worker, std::string_view key) : guard(worker.access_guards, *this) {
    StateSnapshot snapshot;
    begun = guard.acquire(key, {}, false, snapshot);
  }
  void on_granted(StateSnapshot&&) override { ++grants; }
  void on_store_unavailable() override { FAIL("there is no store"); }
  void on_settled(const Settled&) override { FAIL("there is no store"); }
  void on_ring_change(bool) override { ring_changed(); }

  AccessGuard guard;
  Begun begun{};
  int grants = 0;
  std::function<void()> ring_changed;
};

}  // namespace

// --- leases

TEST_CASE("a lease gives its turn to the next one when it is destroyed") {
  Node node;
  Worker& worker = node.workers[0];
  std::optional<Request> first(std::in_place, worker, "k"), second(std::in_place, worker, "k"),
      third(std::in_place, worker, "k");
  REQUIRE(first->begun == Begun::runs);
  REQUIRE(second->begun == Begun::waits);
  REQUIRE(third->begun == Begun::waits);
  CHECK(first->guard.has_waiting());

  SECTION("the next one runs") {
    first.reset();
    CHECK(second->grants == 0);  // no listener is called during a call of a lease
    worker.poll();
    CHECK(second->grants == 1);
    CHECK(third->grants == 0);
    second.reset();
  }
  SECTION("the next one was destroyed while it waited") {
    second.reset();
    worker.poll();
    CHECK(third->grants == 0);
    first.reset();
  }
  SECTION("the next one is destroyed while its event is in flight") {
    first.reset();
    second.reset();
  }
  worker.poll();
  CHECK(third->grants == 1);
  CHECK(node.metrics.keys.value() == 1);
  third.reset();
  CHECK(node.metrics.keys.value() == 0);
  CHECK(Request(worker, "k").begun == Begun::runs);
}

TEST_CASE("a commit passes the turn on at the end of its iteration, to the same worker without a post") {
  Node node;
  Worker &here = node.workers[0], &there = node.workers[1];
  Request first(here, "k"), second(here, "k"), third(there, "k");
  here.batch.post([&] { CHECK(first.guard.commit(nullptr) == Committed::stored); });
  CHECK(here.poll() == 1);
  CHECK(second.grants == 1);

  here.batch.post([&] { CHECK(second.guard.commit(nullptr) == Committed::stored); });
  CHECK(here.poll() == 1);
  CHECK(third.grants == 0);
  CHECK(there.poll() == 1);
  CHECK(third.grants == 1);
}

TEST_CASE("the connection of an aborted turn is closed before a queued request of its worker begins") {
  struct Connection final : net::Deletable {
    explicit Connection(const Request& waiting) : next(waiting) {}
    ~Connection() override { CHECK(next.grants == 0); }
    const Request& next;
  };
  Node node;
  Worker& worker = node.workers[0];
  Request first(worker, "k"), second(worker, "k");
  worker.batch.delete_later(std::make_unique<Connection>(second), nullptr);
  first.guard.release();
  worker.poll();
  CHECK(second.grants == 1);
}

TEST_CASE("the store's writer learns of a change whose turn passes to another lease") {
  Node node(true);
  Worker& worker = node.workers[0];
  Request first(worker, "k"), second(worker, "k");
  node.service.with_key("k", [](Table& table) {
    std::vector<WantedRow> keys;
    table.read(std::vector<Loaded>(table.take_reads(keys, Clock::now())), net::now());
  });
  worker.poll();
  const Change change{.value = Value::make("new")};
  REQUIRE(first.guard.commit(&change) == Committed::waits);
  worker.poll();
  CHECK(second.grants == 1);
  CHECK(node.service.to_write[0].take(Clock::now()) != 0);
}

TEST_CASE("the store's reader learns of all keys of an iteration at its end") {
  Node node(true);
  const Request first(node.workers[0], node.key_in(0)), second(node.workers[0], node.key_in(2));
  CHECK(node.service.to_read[0].take(Clock::now()) == 0);
  node.workers[0].poll();
  CHECK(node.service.to_read[0].take(Clock::now()) == 0b101);
}

TEST_CASE("a stay ends after its idle time only when its lease is destroyed") {
  Node node;
  const auto is_held_later = [&] {
    return node.service.holder("k", ownership::PinUse::visit, Clock::now() + limits::pin_idle).here;
  };
  {
    PinGuard guard(node.service);
    CHECK_FALSE(guard.acquire("k", ownership::PinUse::request, [](ownership::Pin&) { return false; }));
    CHECK_FALSE(guard.use());
    CHECK(node.holder("k") == "");
    CHECK(guard.acquire("k", ownership::PinUse::request, [](ownership::Pin&) { return true; }));
    guard.accept(limits::pin_idle);
    CHECK(is_held_later());
  }
  CHECK(node.holder("k") == "here");
  CHECK_FALSE(is_held_later());
}

TEST_CASE("each worker gets the events of its own leases, those of all shards in one batch") {
  Node node(false, 4);
  Names keys;
  for (std::size_t shard = 0; shard < node.service.shards(); ++shard) keys.push_back(node.key_in(shard));
  for (const std::string& key : keys) node.service.await_release(key, "former");
  std::deque<Request> requests;
  for (std::size_t i = 0; i < keys.size(); ++i)
    REQUIRE(requests.emplace_back(node.workers[i % 3], keys[i]).begun == Begun::waits);

  node.service.in_shards(
      all_shards, [&](Table& table, std::size_t shard) { table.take_over({keys[shard]}, net::now()); });
  CHECK(node.workers[3].poll() == 0);
  for (std::size_t worker = 0; worker < 3; ++worker) {
    CHECK(node.workers[worker].poll() == 1);
    for (std::size_t i = 0; i < requests.size(); ++i) CHECK(requests[i].grants == (i % 3 <= worker ? 1 : 0));
  }
}

TEST_CASE("leases that wait hear of a ring change in the order of their arrival") {
  Node node;
  Worker& worker = node.workers[0];
  std::vector<std::size_t> heard;
  std::vector<std::unique_ptr<Request>> requests;
  for (std::size_t i = 0; i < 100; ++i)  // the first request for each of the five keys runs
    requests.emplace_back(std::make_unique<Request>(worker, key_name(i % 5)))->ring_changed = [&heard, i] {
      heard.push_back(i);
    };
  Request elsewhere(node.workers[1], key_name(0));
  elsewhere.ring_changed = [] { FAIL("this lease is another worker's"); };
  std::vector<std::size_t> expected(95);
  std::iota(expected.begin(), expected.end(), 5);

  if (GENERATE(false, true)) {  // a listener may end other requests
    requests[5]->ring_changed = [&] {
      heard.push_back(5);
      requests[50].reset();
    };
    std::erase(expected, 50U);
  }
  worker.access_guards.ring_changed();
  CHECK(heard == expected);
}

// --- claims

TEST_CASE("the claims of a silent member remain, and claims that are not repeated end") {
  Node node;
  CHECK(node.losers({{"b", {"1", "2"}}, {"c", {"3", "4"}}, {"d", {"5"}}}).empty());
  CHECK(node.holder("2") == "b");
  CHECK(node.holder("5") == "d");

  const auto losers = node.losers({{"b", {"1", "3"}}, {.member = "c", .keys = {}, .has_answered = false}});
  CHECK(losers == std::map<std::string, Names>{{"b", {"3"}}});
  CHECK(node.holder("1") == "b");
  CHECK(node.holder("2").empty());
  CHECK(node.holder("3") == "c");
  CHECK(node.holder("4") == "c");
  CHECK(node.holder("5").empty());  // its member has left

  CHECK(node.losers({{"b", {"3"}}, {"c", {}}}).empty());
  CHECK(node.holder("3") == "b");
  CHECK(node.holder("4").empty());

  CHECK(node.losers({}).empty());
  node.service.in_shards(all_shards, [](Table& table, std::size_t) { CHECK(table.pins().empty()); });
}

TEST_CASE("the first claim to a key wins, and this node loses only to a member that outranks it") {
  Node node;
  for (const char* key : {"kept", "lost", "unclaimed"}) node.hold(key);
  const auto losers = node.losers({{"b", {"kept", "twice"}},
                                   {.member = "c", .keys = {"lost", "twice"}, .outranks_owner = true},
                                   {"d", {"once"}}});
  CHECK(losers == std::map<std::string, Names>{{"", {"lost"}}, {"b", {"kept"}}, {"c", {"twice"}}});
  CHECK(node.holder("kept") == "here");
  CHECK(node.holder("unclaimed") == "here");
  CHECK(node.holder("lost") == "c");
  CHECK(node.holder("twice") == "b");
  CHECK(node.holder("once") == "d");
}

// --- many keys

namespace {

// Counts visits of records. The service updates its metrics when it releases a lock. So the first visit under
// each lock adds a cached row to its table, and the release shows as a change of the number of keys.
class Visits {
 public:
  explicit Visits(Node& node) : node_(node) {
    node.service.in_shards(all_shards, [this](Table& table, std::size_t) { tables_.push_back(&table); });
  }

  // Call under the lock of the key's shard.
  void count(std::uint32_t hash) {
    const std::int64_t keys = node_.metrics.keys.value();
    if (std::exchange(keys_, keys) != keys) {
      tables_[node_.service.shard_of(hash)]->note_served("marker-" + std::to_string(keys));
      under_this_lock_ = 0;
    }
    ++all;
    most_under_one_lock = std::max(most_under_one_lock, ++under_this_lock_);
  }

  std::size_t all = 0, most_under_one_lock = 0;

 private:
  Node& node_;
  std::vector<Table*> tables_;
  std::int64_t keys_ = -1;
  std::size_t under_this_lock_ = 0;
};

// Begins a request, and gives it the row that it waits for.
void use(Table& table, std::string_view key, AccessId id, Now now) {
  StateSnapshot snapshot;
  std::vector<WantedRow> wanted;
  const Loaded row;
  static_cast<void>(table.begin(key, {.id = id, .ownership = 1}, now, snapshot));
  table.read(std::span(&row, table.take_reads(wanted, now.steady)), now);
  static_cast<void>(table.take_events());
}

}  // namespace

TEST_CASE("a report and a scan of 250,000 keys visit each once, and few under one lock") {
  Node node(true);
  const Now now = net::now();
  for (std::size_t i = 0; i < many; ++i) {
    const std::string key = key_name(i);
    node.hold(key);
    if (i % 10 == 0) node.service.with_key(key, [&](Table& table) { use(table, key, {1}, now); });
  }

  Visits reported(node);
  const ownership::HeldAnswer answer = node.service.report([&](std::string_view key) {
    reported.count(ring::fingerprint32(key));
    return true;
  });
  REQUIRE_FALSE(ownership::next_page(answer).empty());
  const ownership::HeldAnswer rest = node.service.report(any_key, ownership::next_page(answer));
  CHECK(ownership::next_page(rest).empty());
  CHECK(answer.keys.size() + rest.keys.size() == many);
  CHECK(std::ranges::is_sorted(answer.keys));
  CHECK(answer.keys.back() < rest.keys.at(0));
  CHECK(answer.in_use.size() + rest.in_use.size() == many / 10);
  CHECK(reported.all == many + many / 10);
  CHECK(reported.most_under_one_lock == limits::keys_scanned);

  Visits scanned(node);
  std::vector<bool> was_visited(many);
  node.service.scan_pins([&](const std::string& key, ownership::Pin&) {
    scanned.count(ring::fingerprint32(key));
    was_visited.at(std::stoul(key.substr(key.find('-') + 1))) = true;
  });
  CHECK(scanned.all == many);
  CHECK(std::count(was_visited.begin(), was_visited.end(), false) == 0);
  CHECK(scanned.most_under_one_lock == limits::keys_scanned);
  CHECK(node.metrics.held.value() == many);
  CHECK(node.service.is_full());
}

TEST_CASE("a report and a scan visit none of 250,000 cached rows") {
  Node node(true);
  const Now now = net::now();
  for (std::size_t i = 0; i < many; ++i) {
    const std::string key = key_name(i);
    node.service.with_key(key, [&](Table& table) {
      use(table, key, {1}, now);
      table.end(key, {1}, now);
    });
  }
  node.hold("held");
  node.service.await_release("awaited", "former");
  node.service.with_key("used", [&](Table& table) { use(table, "used", {1}, now); });
  REQUIRE(node.metrics.keys.value() == many + 1);

  std::size_t asked = 0;
  CHECK(node.service.report([&](std::string_view) { return ++asked > 0; }) ==
        ownership::HeldAnswer{.keys = {"held"}, .in_use = {"used"}});
  CHECK(asked == 2);
  for (const auto& [list, key] : {std::pair{List::resident, "awaited"}, {List::in_use, "used"}}) {
    Names visited;
    node.service.scan(list, [&](Table&, Key& each) { visited.push_back(each.name); });
    REQUIRE(visited.size() == 1);
    CHECK(visited[0] == key);
  }
}

TEST_CASE("a report names the wanted keys that this node holds or uses, and no claim of another member") {
  Node node;
  for (const char* key : {"1", "2"}) node.hold(key);
  const Request third(node.workers[0], "3"), fourth(node.workers[1], "4");
  REQUIRE(node.losers({{"b", {"5"}}}).empty());
  CHECK(node.service.report(any_key) == ownership::HeldAnswer{.keys = {"1", "2"}, .in_use = {"3", "4"}});
  const auto is_wanted = [](std::string_view key) { return key == "2" || key == "3"; };
  CHECK(node.service.report(is_wanted) == ownership::HeldAnswer{.keys = {"2"}, .in_use = {"3"}});
}

// --- timers

namespace {

// A base class, because it must outlive the timers in the node's tables.
struct Alarms {
  messages::Outboxes outboxes{[] { return std::make_shared<const messages::PausedPaths>(); },
                              [](const messages::Cancelled&) {}, limits::outbox_bytes};
};

struct Timers : Alarms, Node {
  Timers() { service.add_part_type(outboxes); }

  void add_alarm(std::size_t shard, Millis delay) {
    const std::string key = key_in(shard);
    service.with_key(key, [&](Table& table) { outboxes.listed(table, {key, start.wall + delay}, start); });
  }
  [[nodiscard]] Now after(Millis time) const { return {start.steady + time, start.wall + time}; }

  const Now start = net::now();
};

}  // namespace

TEST_CASE_METHOD(Timers, "the timers of all shards are taken in the order of their times") {
  const std::vector<std::size_t> shards{7, 0, service.shards() - 1, 3};
  Millis time{};
  for (const std::size_t shard : shards) add_alarm(shard, time += 1s);
  CHECK(outboxes.untried() == shards.size());
  CHECK(service.next_due(Lane::stored) == start.steady + 1s);
  CHECK(service.next_due(Lane::memory) == never);
  CHECK_FALSE(service.take_due(Lane::stored, after(999ms)));
  CHECK_FALSE(service.take_due(Lane::memory, after(time)));
  for (const std::size_t shard : shards)
    CHECK(service.take_due(Lane::stored, after(time)).value().key == key_in(shard));
  CHECK_FALSE(service.take_due(Lane::stored, after(time)));
  CHECK(service.next_due(Lane::stored) == never);
}

TEST_CASE_METHOD(Timers,
                 "the scheduler is called once when a timer is due before the time that it waits for") {
  int calls = 0;
  service.on_sooner([&] { ++calls; });
  add_alarm(0, 10s);
  CHECK(calls == 1);
  add_alarm(1, 9s);
  CHECK(calls == 1);  // it has not looked since the first call
  CHECK(service.next_due(Lane::stored) == start.steady + 9s);
  add_alarm(2, 9s);
  add_alarm(3, 20s);
  CHECK(calls == 1);
  add_alarm(4, 8s);
  CHECK(calls == 2);
  service.use_pin("k",
                  [&](ownership::Pin& pin) { pin.hint("b", start.steady); });  // each lane has its own time
  CHECK(calls == 3);

  service.on_sooner(nullptr);
  CHECK(service.next_due(Lane::stored) == start.steady + 8s);
  add_alarm(5, 1s);
  CHECK(calls == 3);
}

TEST_CASE_METHOD(Timers, "timers that need no request are fired in all shards by one call") {
  for (std::size_t shard = 0; shard < service.shards(); ++shard)
    service.use_pin(key_in(shard), [&](ownership::Pin& pin) { pin.hint("b", start.steady); });
  CHECK(service.next_due(Lane::memory) == start.steady + limits::pin_idle);
  CHECK_FALSE(service.take_due(Lane::memory, after(limits::pin_idle)));
  CHECK(service.next_due(Lane::memory) == never);
  service.in_shards(all_shards, [](Table& table, std::size_t) { CHECK(table.pins().empty()); });
}

// --- the store's threads

namespace {

// Appends a text to a key's value. It runs on a worker's thread, where Catch2 allows no assertion.
class Append final : AccessGuard::Listener {
 public:
  Append(Worker& worker, std::string_view key, std::string text)
      : guard_(worker.access_guards, *this), work_(worker.io.get_executor()), text_(std::move(text)) {
    StateSnapshot snapshot;
    const Begun begun = guard_.acquire(key, {}, false, snapshot);
    if (begun == Begun::runs)
      on_granted(std::move(snapshot));
    else if (begun != Begun::waits)
      work_.reset();
  }

  std::optional<CommitResult> result;

 private:
  void on_granted(StateSnapshot&& snapshot) override {
    const Change change{
        .value = Value::make(std::string(snapshot.value ? snapshot.value->bytes() : "") + text_),
        .is_conditional = true};
    if (guard_.commit(&change) != Committed::waits) work_.reset();
  }
  void on_store_unavailable() override { work_.reset(); }
  void on_settled(const Settled& settled) override {
    result = settled.result;
    work_.reset();
  }

  AccessGuard guard_;
  boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work_;
  std::string text_;
};

}  // namespace

TEST_CASE("a change is stored although its worker has stopped before the end of the iteration") {
  const test::TempDir folder;
  const store::Options options{.schema = &app::schema(), .where = "file:" + folder.path("state.db")};
  Node node(true);
  Worker& worker = node.workers[0];
  StoreThreads store_threads(node.service, store::connector(options), node.metrics,
                             [](const StoreHealth::Report&) {});
  REQUIRE(store_threads.start().has_value());
  Request request(worker, "k");
  const auto work = boost::asio::make_work_guard(worker.io);
  while (request.grants == 0) REQUIRE(worker.io.run_one_for(2min) == 1);

  const Change change{.value = Value::make("last")};
  REQUIRE(request.guard.commit(&change) == Committed::waits);
  store_threads.stop();
  CHECK(node.metrics.writes.value() == 1);
}

TEST_CASE("changes that several workers make to the keys of all shards are all stored") {
  constexpr std::size_t worker_count = 4, key_count = 200;
  const test::TempDir folder;
  const store::Options options{.schema = &app::schema(), .where = "file:" + folder.path("state.db")};
  Node node(true, worker_count);
  node.service.store.timeout = 1h;  // a busy machine must not look like a failed store
  // A small batch cannot take the changes of all shards.
  node.service.store.batch_bytes = GENERATE(as<std::size_t>(), 8 << 20, 4000);
  Names keys;
  std::set<std::size_t> shards;
  for (std::size_t i = 0; i < key_count; ++i)
    shards.insert(node.service.shard_of(ring::fingerprint32(keys.emplace_back(key_name(i)))));
  REQUIRE(shards.size() == limits::key_shards);

  StoreThreads store_threads(node.service, store::connector(options), node.metrics,
                             [](const StoreHealth::Report&) {});
  REQUIRE(store_threads.start().has_value());
  std::vector<std::deque<Append>> appends(worker_count);
  {
    std::vector<std::jthread> threads;
    for (std::size_t worker = 0; worker < worker_count; ++worker)
      threads.emplace_back([&, worker] {
        for (const std::string& key : keys)
          appends[worker].emplace_back(node.workers[worker], key,
                                       "[" + key + " " + std::to_string(worker) + "]");
        node.workers[worker].io.run_for(2min);  // returns as soon as all have ended
      });
  }
  store_threads.stop();
  for (const auto& of_worker : appends)
    for (const Append& append : of_worker) REQUIRE(append.result == CommitResult::stored);
  CHECK(node.metrics.unstored.value() == 0);
  CHECK(node.metrics.store_failures.value() == 0);

  const auto store = store::open(options);
  REQUIRE(store.has_value());
  const auto rows = (*store)->read(std::vector<std::string_view>(keys.begin(), keys.end()));
  REQUIRE(rows.has_value());
  for (std::size_t i = 0; i < key_count; ++i) {
    const Row& row = rows->at(i);
    REQUIRE(row.value);
    CHECK(row.version.count() == worker_count);
    for (std::size_t worker = 0; worker < worker_count; ++worker)
      CHECK_THAT(std::string(row.value->bytes()),
                 Catch::Contains("[" + keys[i] + " " + std::to_string(worker) + "]"));
  }
}

}  // namespace ringside::key_service_test

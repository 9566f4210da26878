// The store's threads with a store of several servers: a coordinator (server 0) and two workers.
#include "daemon/key_service/store_threads.hpp"

#include <catch2/catch.hpp>
#include <future>

#include "daemon/net/clock.hpp"
#include "tests/unit/key_service/fake_database.hpp"

namespace ringside::store_threads_test {
namespace {

using namespace std::chrono_literals;
using namespace keys;
using State = test::FakeDatabase::State;
using Mode = test::FakeDatabase::Server::Mode;

[[nodiscard]] bool wait_until(const std::function<bool()>& holds) {
  for (const Instant end = Clock::now() + 2min; !holds(); std::this_thread::sleep_for(1ms))
    if (Clock::now() > end) return false;
  return true;
}

std::string key_in_half(bool is_upper, const std::string& prefix = "") {
  for (int i = 0;; ++i)
    if (std::cmp_greater_equal(ring::slice_of(prefix + std::to_string(i)), ring::slice_count / 2) == is_upper)
      return prefix + std::to_string(i);
}

struct Member {
  // With the default timeout a busy machine cannot look like a failed server.
  explicit Member(Duration timeout = 1h) {
    service.store.timeout = timeout;
    service.connect(0, [this](std::vector<Event> events) {
      const std::lock_guard lock(mutex_);
      for (Event& event : events) events_.emplace(id_of(event).value, std::move(event));
    });
    place(1, 2);
    REQUIRE(threads.start().has_value());
  }
  ~Member() {
    database.change([](State& state) {
      for (auto& server : state.servers) server.mode = server.loads = server.logins = Mode::works;
    });
  }

  // Gives each half of the slices to a worker.
  void place(ServerId of_lower, ServerId of_upper) {
    store::Layout layout;
    for (std::size_t slice = 0; slice < ring::slice_count; ++slice)
      layout.map[slice] = slice < ring::slice_count / 2 ? of_lower : of_upper;
    for (const ServerId id : {of_lower, of_upper}) layout.addresses[id] = "w" + std::to_string(id);
    database.change([&](State& state) { state.layout = std::make_shared<const store::Layout>(layout); });
  }
  void set(ServerId server, Mode mode) {
    database.change([&](State& state) { state.servers[server].mode = mode; });
  }
  [[nodiscard]] test::FakeDatabase::Server server(ServerId id) const { return database.state().servers[id]; }

  // Begins a request. Without a tenure it always reads the row.
  Begun begin(const std::string& key, AccessId id, std::int64_t ownership = 0) {
    StateSnapshot snapshot;
    return service.with_key(key, [&](Table& table) {
      return table.begin(key, {.id = id, .ownership = ownership}, service.now(), snapshot);
    });
  }
  // Begins a request that may use the cached row, and ends it at once.
  Begun peek(const std::string& key) {
    const AccessId id{++last_};
    const Begun begun = begin(key, id, 1);
    service.with_key(key, [&](Table& table) { table.end(key, id, service.now()); });
    return begun;
  }
  Event next_event(AccessId id) {
    REQUIRE(wait_until([&] {
      const std::lock_guard lock(mutex_);
      return events_.contains(id.value);
    }));
    const std::lock_guard lock(mutex_);
    return std::move(events_.extract(events_.lower_bound(id.value)).mapped());
  }
  // Returns the id of a request that has the key's turn; nullopt: it was refused.
  std::optional<AccessId> run(const std::string& key) {
    const AccessId id{++last_};
    if (begin(key, id) != Begun::waits || !std::holds_alternative<Runs>(next_event(id))) return std::nullopt;
    return id;
  }
  void commit(const std::string& key, AccessId id) {
    const Change change{.value = Value::make("new")};
    REQUIRE(service.with_key(key, [&](Table& table) {
      return table.commit(key, id, &change, service.now());
    }) == Committed::waits);
  }
  bool is_stored(AccessId id) { return std::get<Settled>(next_event(id)).result == CommitResult::stored; }
  bool changes(const std::string& key) {
    const auto id = run(key);
    if (id) commit(key, *id);
    return id && is_stored(*id);
  }

  // Queues a query for the key's server.
  template <class Run, class Answer = std::invoke_result_t<Run, store::Store&>>
  std::future<Answer> query(Run work, const std::string& key, QueryKind kind = QueryKind::read) {
    const auto result = std::make_shared<std::promise<Answer>>();
    auto future = result->get_future();
    threads.query([work](store::Store& store) { return std::invoke(work, store); },
                  [result](Answer answer) { result->set_value(std::move(answer)); }, key, kind);
    return future;
  }
  // Occupies the thread that runs such queries for `lower`, until `gate` is set or destroyed.
  void block(QueryKind kind, std::promise<void>& gate) {
    const auto has_begun = std::make_shared<std::atomic<bool>>(false);
    const auto await_gate = [has_begun, opened = gate.get_future().share()](store::Store&) {
      *has_begun = true;
      opened.wait();
      return store::Answer<void>();
    };
    query(await_gate, lower, kind);
    REQUIRE(wait_until([&] { return has_begun->load(); }));
  }

 private:
  std::mutex mutex_;
  std::multimap<std::uint64_t, Event> events_;
  std::uint64_t last_ = 100;

 public:
  const std::string lower = key_in_half(false), upper = key_in_half(true);
  test::FakeDatabase database;
  obs::StateMetrics metrics;
  KeyService service{{.settings = {}, .gives_turns = true}, metrics, 1, 1};
  StoreThreads threads{service, database.connector(), metrics, [](const StoreHealth::Report&) {}};
};

}  // namespace

TEST_CASE_METHOD(Member, "each worker gets the writes, scans and maintenance of its own slices") {
  CHECK(metrics.servers.value() == 3);
  for (const auto& [key, at] : {std::pair<std::string, ServerId>{lower, 1}, {upper, 2}}) {
    const ServerId id = at;
    CHECK(changes(key));
    CHECK(database.state().written_at.at(key) == id);
    CHECK(wait_until([&] { return server(id).maintained == service.store.slices_of(id); }));
    CHECK(server(id).maintained.count() == ring::slice_count / 2);
    CHECK(server(id).connections == store::connections_per_server);

    const auto page = std::make_shared<std::promise<store::Answer<AlarmPage>>>();
    threads.scan_alarms(id, {},
                        [page](store::Answer<AlarmPage> found) { page->set_value(std::move(found)); });
    const auto found = page->get_future().get();
    REQUIRE(found.has_value());
    CHECK(found->alarms.at(0).key == std::to_string(id));
  }
  CHECK(metrics.store_failures.value() == 0);
}

TEST_CASE_METHOD(Member, "the writer renews the lease while a query keeps the maintenance thread") {
  std::promise<void> gate;  // its destruction ends the query
  const auto has_begun = std::make_shared<std::atomic<bool>>(false);
  const auto slow_query = [has_begun, opened = gate.get_future().share()](store::Store&) {
    *has_begun = true;
    opened.wait();
    return store::Answer<void>();
  };
  threads.query(slow_query, [](const store::Answer<void>&) {});
  REQUIRE(wait_until([&] { return has_begun->load(); }));
  service.member_lease.open("id", [] {});
  service.member_lease.use(
      [](ownership::LeaseArbiter& arbiter) { arbiter.on_gossip(Clock::now(), {.has_joined = true}); });
  REQUIRE(wait_until([&] { return server(0).renewals >= 2; }));
  CHECK(changes(lower));
}

TEST_CASE_METHOD(Member, "a read query runs on its key's server, even while the maintenance thread is busy") {
  std::promise<void> gate;  // its destruction ends the query
  block(QueryKind::background, gate);
  const auto find_server = [](store::Store& store) { return store.scan_alarms({}, 1); };
  CHECK(query(find_server, lower).get()->alarms.at(0).key == "1");
  CHECK(query(find_server, upper).get()->alarms.at(0).key == "2");
}

TEST_CASE_METHOD(Member, "a read query that fails on a working server fails alone") {
  std::promise<void> gate;
  block(QueryKind::read, gate);
  auto failing =
      query([](store::Store&) { return store::Answer<void>(store::Failure{"no such table"}); }, lower);
  auto next = query(&store::Store::status, lower);
  gate.set_value();
  CHECK(failing.get().error().text == "no such table");
  CHECK(next.get().has_value());
  CHECK(metrics.store_failures.value() == 0);
}

TEST_CASE_METHOD(Member, "read queries fail while their server is down, and work again afterwards") {
  std::promise<void> gate;
  block(QueryKind::read, gate);
  auto first = query(&store::Store::status, lower), second = query(&store::Store::status, lower);
  set(1, Mode::fails);
  gate.set_value();
  CHECK_FALSE(first.get().has_value());
  CHECK_FALSE(second.get().has_value());
  CHECK_THAT(query(&store::Store::status, lower).get().error().text, Catch::Contains("it is down"));
  CHECK(query(&store::Store::status, upper).get().has_value());
  set(1, Mode::works);
  CHECK(wait_until([&] { return query(&store::Store::status, lower).get().has_value(); }));
}

TEST_CASE_METHOD(Member,
                 "a key's backlog of read queries is bounded, and delays neither other keys nor rows") {
  std::promise<void> gate, later_gate;
  block(QueryKind::read, gate);
  const auto outlast_share = [](store::Store&) {
    std::this_thread::sleep_for(limits::store_reads_time);
    return store::Answer<void>();
  };
  const auto await_gate = [opened = later_gate.get_future().share()](store::Store&) {
    opened.wait();
    return store::Answer<void>();
  };
  auto last = query(outlast_share, lower);
  for (std::size_t i = 1; i < limits::store_reads_per_key; ++i) last = query(await_gate, lower);
  CHECK_THAT(query(await_gate, lower).get().error().text, Catch::Contains("reads are waiting"));
  auto of_other_key = query(&store::Store::status, key_in_half(false, "other"));
  REQUIRE(begin(lower, {1}) == Begun::waits);
  gate.set_value();
  CHECK(of_other_key.get().has_value());
  CHECK(std::holds_alternative<Runs>(next_event({1})));
  later_gate.set_value();
  CHECK(last.get().has_value());
}

TEST_CASE_METHOD(Member, "a server is down only if it fails its check as well as a read") {
  database.change([](State& state) { state.servers[1].loads = Mode::fails; });
  CHECK_FALSE(run(lower));
  CHECK_FALSE(service.store.servers[1].is_down);
  set(1, Mode::fails);
  CHECK(wait_until([&] { return service.store.servers[1].is_down.load(); }));
  set(1, Mode::works);
  CHECK(wait_until([&] { return !service.store.servers[1].is_down; }));
}

TEST_CASE_METHOD(Member, "a failed worker stops only its own keys, until it works again") {
  set(1, Mode::fails);
  CHECK_FALSE(changes(lower));
  CHECK(changes(upper));
  CHECK(wait_until([&] { return threads.trouble(lower) == "the worker w1: it is down"; }));
  CHECK(metrics.servers_failing.value() == 1);

  set(1, Mode::works);
  REQUIRE(wait_until([&] { return metrics.servers_failing.value() == 0; }));
  CHECK(changes(lower));
  CHECK(metrics.lost.value() == 0);
}

TEST_CASE_METHOD(Member, "the keys at the workers continue while the coordinator fails") {
  set(0, Mode::fails);
  REQUIRE(wait_until([&] { return metrics.servers_failing.value() == 1; }));
  CHECK(changes(lower));
  CHECK(changes(upper));
}

TEST_CASE_METHOD(Member, "a distant and busy server gets several transactions at a time") {
  database.change([](State& state) { state.round_trip = 2ms; });
  std::vector<std::string> names;
  for (int i = 0; names.size() < limits::store_writers + 1; ++i)
    if (std::cmp_less(ring::slice_of(std::to_string(i)), ring::slice_count / 2))
      names.push_back(std::to_string(i));
  // Commits the first `count` keys while the server hangs; each but the last gets a transaction at once.
  const auto commit_all = [&](std::size_t count, Mode then) {
    std::vector<AccessId> ids;
    for (std::size_t i = 0; i < count; ++i) ids.push_back(run(names[i]).value());
    set(1, Mode::hangs);
    for (std::size_t i = 0; i < count; ++i) {
      commit(names[i], ids[i]);
      if (i + 1 < count) REQUIRE(wait_until([&] { return std::cmp_greater(server(1).hanging_rows, i); }));
    }
    set(1, then);
    if (then == Mode::fails) REQUIRE(wait_until([&] { return server(1).hanging_rows == 0; }));
    set(1, Mode::works);
    for (const AccessId id : ids) CHECK(is_stored(id));
  };
  constexpr int most = store::connections_per_server + limits::store_writers - 1;
  REQUIRE(wait_until([&] {
    commit_all(2, Mode::works);
    return server(1).connections == most;
  }));
  const int closed = server(1).closed;
  commit_all(names.size(), GENERATE(Mode::works, Mode::fails));
  CHECK(server(1).closed == closed);  // a Store that has failed may know of an abandoned statement
  REQUIRE(wait_until([&] { return metrics.servers_failing.value() == 0 && metrics.unstored.value() == 0; }));
  CHECK(server(2).connections == store::connections_per_server);
  CHECK(metrics.lost.value() == 0);
}

TEST_CASE_METHOD(Member, "a write that hangs at one worker does not delay the other worker") {
  const AccessId id = run(lower).value();
  set(1, Mode::hangs);
  commit(lower, id);
  REQUIRE(wait_until([&] { return server(1).hanging_rows == 1; }));
  CHECK(changes(upper));
  set(1, Mode::works);
  CHECK(is_stored(id));
}

TEST_CASE("a request is refused while the read that it waits for still hangs") {
  Member member(10ms);
  member.set(1, Mode::hangs);
  REQUIRE(member.begin(member.lower, {1}) == Begun::waits);
  CHECK(std::holds_alternative<Refused>(member.next_event({1})));
  CHECK(member.server(1).hanging_rows == 1);
  CHECK(member.begin(member.lower, {2}) == Begun::store_unavailable);
}

TEST_CASE("requests are refused while the login of an idle reader hangs") {
  Member member(10ms);
  member.database.change([](State& state) { state.servers[1].logins = Mode::hangs; });
  CHECK(wait_until([&] { return member.service.store.cannot_read(Clock::now(), 1); }));
}

TEST_CASE_METHOD(Member,
                 "a change for a failed worker is stored when its slice moves, and the worker is retired") {
  const AccessId id = run(upper).value();
  set(2, Mode::fails);
  commit(upper, id);
  REQUIRE(wait_until([&] { return service.store.cannot_write(Clock::now(), 2); }));
  place(1, 1);
  CHECK(is_stored(id));
  CHECK(database.state().written_at.at(upper) == 1);
  CHECK(wait_until([&] { return server(2).connections == 0 && metrics.store_up.value() == 1; }));
  CHECK(metrics.servers.value() == 2);

  set(2, Mode::works);
  place(2, 1);
  REQUIRE(wait_until([&] { return service.store.slices_of(2).count() == ring::slice_count / 2; }));
  CHECK(changes(lower));
  CHECK(database.state().written_at.at(lower) == 2);
}

TEST_CASE_METHOD(Member, "after a failover of a worker its cached keys are compared without a request") {
  REQUIRE((changes(lower) && changes(upper)));
  REQUIRE(wait_until([&] { return server(1).maintained.any(); }));  // its first incarnation is known
  database.change([](State& state) {
    state.rows.clear();
    state.servers[1].incarnation = "promoted";
  });
  REQUIRE(wait_until([&] { return metrics.lost.value() > 0; }));
  const auto has_value = [&](const std::string& key) {
    return service.with_key(key, [&](const Table& table) { return table.find(key)->row.value != nullptr; });
  };
  CHECK_FALSE(has_value(lower));
  CHECK(has_value(upper));
  CHECK(metrics.lost.value() == 1);
}

TEST_CASE_METHOD(Member, "after a restart, only a read that fails at the new server refuses a cached key") {
  const auto set_loads = [&](Mode mode) {
    database.change([mode](State& state) { state.servers[1].loads = mode; });
  };
  REQUIRE(begin(lower, {1}, 1) == Begun::waits);
  REQUIRE(std::holds_alternative<Runs>(next_event({1})));
  commit(lower, {1});
  REQUIRE(is_stored({1}));
  REQUIRE(wait_until([&] { return server(1).checks > 0; }));  // its first incarnation is known
  set_loads(Mode::fails);
  REQUIRE_FALSE(run(key_in_half(false, "other")).has_value());
  set_loads(Mode::hangs);
  REQUIRE(wait_until([&] { return server(1).hanging_rows == 1; }));  // the reader's next attempt

  database.change([](State& state) {
    state.rows.clear();
    state.servers[1].incarnation = "restarted";
    state.servers[1].checks = 0;
  });
  REQUIRE(wait_until([&] { return server(1).checks >= 2; }));  // the first check has had its effect
  CHECK(peek(lower) == Begun::runs);

  SECTION("the reader works again") {
    set_loads(Mode::works);
    CHECK(wait_until([&] { return metrics.lost.value() == 1; }));
  }
  SECTION("the reader still fails") {
    set_loads(Mode::fails);
    CHECK(wait_until([&] { return peek(lower) == Begun::store_unavailable; }));
  }
}

TEST_CASE_METHOD(Member, "the times of keys follow a step of the store's clock") {
  database.change([](State& state) { state.clock_offset = 10h; });
  REQUIRE(wait_until([&] { return metrics.clock_offset.value() == 36'000; }));
  CHECK(std::chrono::round<std::chrono::hours>(service.now().wall - net::wall_now()) == 10h);
}

TEST_CASE("only a lasting failure of the store prevents the start") {
  const bool is_permanent = GENERATE(false, true);
  obs::StateMetrics metrics;
  KeyService service({}, metrics, 1, 1);
  const auto refuse = [&](ServerId) -> store::Answer<std::unique_ptr<store::Store>> {
    return store::Failure{"no", is_permanent};
  };
  StoreThreads threads(service, refuse, metrics, [](const StoreHealth::Report&) {});
  const auto started = threads.start();
  CHECK((started ? threads.trouble("k") : started.error()) == "no");
  CHECK(started.has_value() == !is_permanent);
}

}  // namespace ringside::store_threads_test

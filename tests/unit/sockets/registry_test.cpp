// The sockets of a key, and the way of their output to an entry.
#include "daemon/keys/transaction.hpp"
#include "daemon/messages/model/retry_policy.hpp"
#include "daemon/sockets/limits.hpp"
#include "daemon/sockets/model/output_queue.hpp"
#include "daemon/sockets/model/process_watch.hpp"
#include "daemon/sockets/model/registries.hpp"
#include "daemon/sockets/sweeps.hpp"
#include "tests/unit/messages/outbox_node.hpp"

namespace ringside::registry_test {

using namespace messages;
using namespace outbox_node;
using namespace sockets;

constexpr ProcessId self = 1, gateway = 2;
constexpr SocketId here{self, 1}, there{gateway, 1};

SocketPtr socket_with(SocketId id) {
  return std::make_shared<const Socket>(Socket{id, "entry", "/ws", "ann"});
}

Payload text(std::string_view data) {
  return {Payload::Kind::text, Value::make(data)};
}

Operations socket_ops(std::vector<SocketChange> changes) {
  return to_operations(std::move(changes));
}

struct SocketNode : OutboxNode {
  SocketNode() { table.add_part_type(registries); }

  // Begins the request that opens a socket.
  Begun begin_open(std::uint64_t access) {
    return begin(access, "k", {.condition = registries.after_earlier_closes()});
  }

  std::vector<Output> sent;
  Registries registries{self, outboxes, [this](const std::vector<Output>& batch) {
                          sent.insert(sent.end(), batch.begin(), batch.end());
                        }};
};

struct Room : SocketNode {
  Room() {
    put_stored(++id, "k", "0");
    commit({.operations = socket_ops({OpenSocket{socket_with(here)}, OpenSocket{socket_with(there)}})});
    write(take());
  }
  Committed commit(const Change& change) {
    REQUIRE(begin(++id) == Begun::runs);
    return table.commit("k", {id}, &change, now);
  }
  std::string outputs() {
    std::string all;
    for (const Output& each : std::exchange(sent, {}))
      all += each.payload.kind == Payload::Kind::loss ? "?" : each.payload.data->bytes();
    return all;
  }
  std::string messages() {
    std::string all;
    for (const MessagePtr& each : messages_of(stored_outbox()))
      all.append(parse_socket_event(each->options().event).word()) += ' ';
    return all;
  }

  std::uint64_t id = 0;
};

TEST_CASE("a roster of many pages is a map, and its difference is the change") {
  Rng rng(1);
  std::map<SocketId, SocketPtr> model;
  SocketRegistryPtr registry;
  for (int step = 0; step < 3000; ++step) {
    const SocketId id{rng.below(2), 1 + rng.below(200)};
    const SocketPtr added = step < 1000 && rng.below(4) > 0 ? socket_with(id) : nullptr, former = model[id];
    const SocketRegistryPtr before =
        std::exchange(registry, SocketRegistry::with(registry, id, model[id] = added));
    REQUIRE(find_socket(before, id) == former);
    REQUIRE(only_in(registry, before) == std::vector(added ? 1 : 0, added));
    REQUIRE(only_in(before, registry) == std::vector(former ? 1 : 0, former));
    if (!added) model.erase(id);
    REQUIRE((registry ? registry->sockets : 0) == model.size());
  }
}

TEST_CASE("output follows the writes before it, and a message that only replies writes nothing") {
  Room room;
  CHECK(room.commit({.operations = socket_ops({HandleMessage{here, 1}, SendToSocket{here, text("a")}})}) ==
        Committed::stored);
  CHECK(room.outputs() == "a");
  room.commit({.value = Value::make("1"),
               .operations = socket_ops({HandleMessage{here, 2}, SendToSocket{here, text("b")}})});
  CHECK(room.commit({.operations = socket_ops({SendToSocket{here, text("c")}})}) == Committed::waits);
  const auto first = room.take();
  room.commit({.value = Value::make("2"), .operations = socket_ops({SendToSocket{here, text("d")}})});
  CHECK(room.outputs().empty());
  room.write(first);
  CHECK(room.outputs() == "bc");
  CHECK(room.commit({.value = Value::make("3"), .operations = socket_ops({HandleMessage{here, 2}})}) ==
        Committed::changed);

  const bool is_unsure = GENERATE(false, true);
  if (is_unsure) {
    room.reach_store(room.take());
    room.table.write_failed(room.now);
  }
  room.others_write("4");
  room.write(room.take());
  CHECK(room.outputs() == (is_unsure ? "?" : ""));
}

TEST_CASE("output for another member needs a mark, and keeps its key") {
  Room room;
  CHECK(room.commit({.operations = socket_ops({Broadcast{here, text("a")}})}) == Committed::waits);
  room.write(room.take());
  CHECK(room.outputs() == "a");
  CHECK(room.table.is_in_use("k"));
  room.table.end_hold("k");
  CHECK(!room.table.is_in_use("k"));

  const bool has_moved = GENERATE(false, true);
  if (has_moved) room.commit({.operations = socket_ops({RemoveSenderRecord{self}})});
  for (int repeat = 0; repeat < 2; ++repeat)
    room.commit({.operations = socket_ops({RemoveDeadProcess{self}})});
  room.write(room.take());
  CHECK(room.messages() == (has_moved ? "close " : "resume close "));
}

TEST_CASE("an open turn keeps the sockets that it began with, while its outbox follows the row") {
  Room room;
  const Parts began = room.store["k"].parts;
  Transaction turn{.base = began};
  turn.snapshot.parts = began;
  if (GENERATE(false, true)) turn.change = Change{.operations = socket_ops({SendToSocket{there, text("a")}})};
  room.commit({.operations = socket_ops({RemoveDeadProcess{gateway}})});
  room.write(room.take());
  const Row& row = room.store["k"];
  REQUIRE(registry_of(row.parts) != registry_of(began));
  REQUIRE(room.messages() == "close ");

  const std::array<PartType*, 2> types{&room.outboxes, &room.registries};
  turn.refresh(row, room.now.wall, types);
  CHECK(registry_of(turn.snapshot.parts) == registry_of(began));
  CHECK(outbox_of(turn.snapshot.parts) == room.stored_outbox());
}

TEST_CASE("the closes of a large room pass through a short outbox") {
  Room room;
  for (std::uint64_t number = 2; number <= 500; ++number)
    room.commit({.operations = socket_ops({OpenSocket{socket_with({gateway, number})}})});
  room.commit({.operations = socket_ops({RemoveDeadProcess{gateway}})});
  CHECK(room.commit({.operations = socket_ops({HandleMessage{{gateway, 500}, 1, "bob"}})}) ==
        Committed::changed);
  std::set<SocketId> closed;
  for (room.write(room.take()); const OutboxPtr outbox = room.stored_outbox(); room.write(room.take())) {
    REQUIRE(outbox->messages.size() < 128);
    REQUIRE(closed.insert(parse_socket_event(outbox->messages.front()->options().event).id).second);
    room.commit({.delivered = outbox->messages.front()->id});
  }
  CHECK(closed.size() == 500);
}

// Opens and closes a socket with a long path, and records a failed attempt of its close event.
void fail_close(Room& room, std::uint64_t number, const std::function<void(Message&)>& record) {
  const SocketId id{gateway, number};
  room.commit({.operations = socket_ops(
                   {OpenSocket{std::make_shared<const Socket>(Socket{id, "entry", std::string(2000, '/')})},
                    SendToSocket{id, {Payload::Kind::close, Value::make({}), 1000}}})});
  room.write(room.take());
  Message failed = *room.stored_outbox()->messages.back();
  failed.failures = failed.attempts.runs = 1;
  record(failed);
  room.commit({.operations = message_ops({{failed.id, failed}})});
  room.write(room.take());
}

TEST_CASE("failing closes are dead-lettered and then discarded, starting with those that have no handler") {
  Room room;
  fail_close(room, 2, [](Message&) {});
  const MessagePtr transient = room.stored_outbox()->messages.front();
  const bool is_refused = GENERATE(false, true);
  for (std::uint64_t number = 3; number < 1400; ++number)
    fail_close(room, number, [is_refused](Message& close) {
      if (is_refused) close.due = {};
      close.attempts.without_handler = Millis(1);
    });
  CHECK(room.stored_outbox()->bytes <= limits::failing_closes_bytes);
  CHECK(room.stored_outbox()->dead == limits::key_dead_closes);
  CHECK(room.stored_outbox()->messages.front() == transient);
}

TEST_CASE("no close of a large room is discarded during an outage") {
  Room room;
  for (std::uint64_t number = 2; number < 1402; ++number) fail_close(room, number, [](Message&) {});
  CHECK(room.stored_outbox()->bytes <= limits::failing_closes_bytes);
  CHECK(room.stored_outbox()->undelivered() == 1400);
}

TEST_CASE("an open lets earlier closes go first, and neither blocks them nor waits for later ones") {
  Room room;
  const Payload close{Payload::Kind::close, Value::make({}), 1000};
  room.commit({.operations = socket_ops({SendToSocket{here, close}})});
  room.write(room.take());
  (void)room.events();
  for (std::uint64_t open = 100; open < 164; ++open) REQUIRE(room.begin_open(open) == Begun::waits);
  CHECK(room.begin_open(164) == Begun::queue_full);

  Message first = *room.stored_outbox()->messages.front();
  room.commit({.operations = socket_ops({SendToSocket{there, close}})});
  CHECK(room.events().empty());
  const bool fails = GENERATE(false, true);
  first.failures = first.attempts.runs = 1;
  if (fails)
    room.commit({.operations = message_ops({{first.id, first}})});
  else
    room.commit({.delivered = first.id});
  CHECK(room.events() == "100 runs");
}

TEST_CASE("an open waits for the closes that have not entered the outbox yet, unless they are paused") {
  Room room;
  for (std::uint64_t number = 2; number <= 100; ++number)
    room.commit({.operations = socket_ops({OpenSocket{socket_with({gateway, number})}})});
  room.commit({.operations = socket_ops({Broadcast{here, {Payload::Kind::close, Value::make({}), 1000}}})});
  room.write(room.take());
  room.paused.patterns = {"/ws"};
  CHECK(room.begin_open(1000) == Begun::runs);
  room.unchanged(1000);
  room.paused = {};
  CHECK(room.begin_open(1001) == Begun::waits);
  int closes = 0;
  for (; room.events().find("1001 runs") == std::string::npos; room.write(room.take()), ++closes)
    room.commit({.delivered = room.stored_outbox()->messages.front()->id});
  CHECK(closes == 100);
}

TEST_CASE("after a mass disconnect, an open only waits for closes while its key is full") {
  const std::size_t count = GENERATE(limits::key_sockets - 1, limits::key_sockets);
  std::vector<SocketPtr> closed;
  for (std::uint64_t number = 1; number <= count; ++number)
    closed.push_back(std::make_shared<const Socket>(
        Socket{.id = {gateway, number}, .close = Payload{Payload::Kind::close}}));
  const SocketRegistryPtr registry = SocketRegistry::make(closed);
  CHECK(EarlierCloses(registry, {}).are_pending(registry, {}, nullptr, {}) == (count == limits::key_sockets));
}

TEST_CASE("an open waits for an announced close until it is delivered or withdrawn") {
  Room room;
  REQUIRE(room.begin(100, "k", {.takes_turn = false, .reads_only = true, .marker = closing_marker(here)}) ==
          Begun::runs);
  REQUIRE(room.begin_open(101) == Begun::waits);
  REQUIRE(room.begin(102, "k", {.takes_turn = false, .reads_only = true, .marker = closing_marker(there)}) ==
          Begun::runs);
  (void)room.events();
  room.commit({.operations = socket_ops({HandleMessage{here, 1}})});
  CHECK(room.events().empty());
  if (GENERATE(false, true)) {
    room.commit(
        {.operations = socket_ops({SendToSocket{here, {Payload::Kind::close, Value::make({}), 1000}}})});
    room.write(room.take());
    CHECK(room.events().find("101 runs") == std::string::npos);
    room.commit({.delivered = room.stored_outbox()->messages.front()->id});
  } else {
    room.table.end("k", {100}, room.now);
  }
  CHECK(room.events() == "101 runs");
}

TEST_CASE("an open that only waits for its turn goes behind a close that a newer row reveals") {
  Room room;
  const Access onlooker{.takes_turn = false, .reads_only = true};
  Access announcement = onlooker;
  announcement.marker = closing_marker(here);
  REQUIRE(room.begin(100, "k", announcement) == Begun::runs);
  REQUIRE(room.begin_open(101) == Begun::waits);
  REQUIRE(room.begin(102) == Begun::runs);
  room.table.end("k", {100}, room.now);

  SocketNode other;
  other.store = room.store;
  REQUIRE(other.begin(1) == Begun::waits);
  other.read();
  const Change close{.operations =
                         socket_ops({SendToSocket{there, {Payload::Kind::close, Value::make({}), 1000}}})};
  REQUIRE(other.table.commit("k", {1}, &close, other.now) == Committed::waits);
  other.write(other.take());

  room.store = other.store;
  ++room.ownership;  // so that the next request reads the row again
  REQUIRE(room.begin(103, "k", onlooker) == Begun::waits);
  room.read();
  room.unchanged(102);
  CHECK(room.events().find("101 runs") == std::string::npos);
  room.commit({.delivered = room.stored_outbox()->messages.front()->id});
  CHECK(room.events() == "101 runs");
}

TEST_CASE("deferred messages are stored once, and go in order before their socket's close") {
  Room room;
  for (const std::int64_t number : {1, 1, 2})
    room.commit({.operations = socket_ops({DeferMessage{here, number, Value::make("m")}})});
  room.commit({.operations =
                   socket_ops({SendToSocket{here, {Payload::Kind::close, Value::make({}), 1000}, 0, true}})});
  CHECK(room.commit({.value = Value::make("late"), .operations = socket_ops({HandleMessage{here, 1}})}) ==
        Committed::changed);
  room.write(room.take());
  REQUIRE(room.messages() == "message message ");
  int ready = 0;
  for_each_ready(room.stored_outbox(), [&](const MessagePtr&) { ++ready; });
  CHECK(ready == 1);
  for (const char* left : {"message ", "close "}) {
    room.commit({.delivered = room.stored_outbox()->messages.front()->id});
    room.write(room.take());
    CHECK(room.messages() == left);
  }
}

TEST_CASE("a deferred message that is dead-lettered takes the later ones with it") {
  Room room;
  for (const std::int64_t number : {1, 2, 3})
    room.commit({.operations = socket_ops({DeferMessage{here, number, Value::make("m")}})});
  room.commit({.operations =
                   socket_ops({SendToSocket{here, {Payload::Kind::close, Value::make({}), 1000}, 0, true}})});
  room.write(room.take());
  Message first = *room.stored_outbox()->messages.front();
  first.due = {};
  room.commit({.operations = message_ops({{first.id, first}})});
  room.write(room.take());
  REQUIRE(room.messages() == "close ");
  CHECK(room.stored_outbox()->dead == 3);
  CHECK(parse_socket_event(room.stored_outbox()->messages.front()->options().event).number == 1013);
}

TEST_CASE("the next deferred message keeps the latest socket state, in case it is dead-lettered") {
  Room room;
  for (const std::int64_t number : {1, 2})
    room.commit({.operations = socket_ops({DeferMessage{here, number, Value::make("m")}})});
  room.write(room.take());
  Change change{.operations = socket_ops({HandleMessage{here, HandleMessage::deferred, "admin"}})};
  change.delivered = room.stored_outbox()->messages.front()->id;
  room.commit(change);
  room.write(room.take());
  CHECK(parse_socket_event(room.stored_outbox()->messages.front()->options().event).state == "admin");
}

TEST_CASE("closing all sockets leaves a retried dead letter alone") {
  Room room;
  room.commit({.operations = socket_ops({DeferMessage{here, 1, Value::make("m")}})});
  room.write(room.take());
  const Message deferred = *room.stored_outbox()->messages.front();
  Message dead = deferred;
  dead.due = {};
  room.commit({.operations = message_ops({{dead.id, dead}})});
  room.write(room.take());
  room.commit({.operations = message_ops(
                   {{.id = dead.id, .message = deferred, .dead_since = room.store["k"].version}})});
  room.commit({.operations = socket_ops({Broadcast{{}, {Payload::Kind::close, Value::make({}), 1000}}})});
  room.write(room.take());
  CHECK(room.messages() ==
        "close message ");  // the other socket's close waits for the message's first attempt
}

TEST_CASE("an erasure takes the close that waits for deferred messages with it") {
  Room room;
  room.commit({.operations = socket_ops({DeferMessage{here, 1, Value::make("m")}})});
  room.commit({.operations =
                   socket_ops({SendToSocket{here, {Payload::Kind::close, Value::make({}), 1000}, 0, true}})});
  room.commit({.value = ValuePtr(), .erases = true});
  room.write(room.take());
  REQUIRE(room.messages() == "close ");
  CHECK(parse_socket_event(room.stored_outbox()->messages.front()->options().event).id == there);
}

TEST_CASE("a backlog of deferred messages is limited, and leaves room for the last messages of others") {
  Room room;
  DeferMessage next{here, 1, Value::make(std::string(limits::socket_message_bytes, 'm')), false};
  for (; has_room(room.stored_outbox(), next); ++next.number) {
    room.commit({.operations = socket_ops({next})});
    room.write(room.take());
  }
  CHECK(next.number == 8);
  CHECK(has_room(room.stored_outbox(), DeferMessage{there, 1, next.body}));
  CHECK(room.begin_open(1000) == Begun::runs);
}

TEST_CASE("an open starts the delivery of a close that its key has brought from another member") {
  Room former;
  former.commit(
      {.operations = socket_ops({SendToSocket{here, {Payload::Kind::close, Value::make({}), 1000}}})});
  former.write(former.take());
  SocketNode next;
  next.store = former.store;
  REQUIRE(next.begin_open(1) == Begun::waits);
  next.read();
  CHECK(next.events().empty());
  CHECK(next.table.next_due(Lane::stored) <= next.now.steady);
}

TEST_CASE("a close that has found no app is retried soon, and still goes before opens") {
  Room room;
  room.commit(
      {.operations = socket_ops({SendToSocket{here, {Payload::Kind::close, Value::make({}), 1000}}})});
  room.write(room.take());
  Message close = *room.stored_outbox()->messages.front();
  int attempts = 0;
  for (; is_untried_event(close); ++attempts) {
    REQUIRE(close.due - room.now.wall <= 1250ms);
    FailedAttempt attempt{};
    attempt.outcome = FailedAttempt::Outcome::unavailable;
    attempt.began = attempt.ended = room.now.wall = close.due;
    close = after_attempt(close, attempt, room.rng, room.outboxes.event_producer());
  }
  CHECK(attempts == 30);
}

TEST_CASE("a flood of large output leaves room for other keys") {
  std::uint64_t serial = 0;
  OutputQueue queue(self, serial);
  const Payload large = text(std::string(1 << 20, 'x'));
  for (int i = 0; i < 100; ++i) {
    queue.add({.payload = large, .sockets = {1}, .key = "flood"}, {});
    queue.add({.payload = text("a"), .sockets = {2}, .key = "talk"}, {});
  }
  CHECK(queue.take_ended().keys == std::vector<std::string>(52, "flood"));
}

TEST_CASE("a queue repeats a push, and reports what it has given up") {
  std::uint64_t serial = 0;
  OutputQueue queue(self, serial);
  const Instant start(1h);
  queue.add({.payload = text("a"), .sockets = {3, 500}, .key = "k"}, start);
  const std::string push = queue.next_push();
  queue.failed(start + 9s, true);
  CHECK(queue.next_push() == push);
  CHECK(queue.take_ended().keys.empty());
  queue.add({.payload = text("b"), .sockets = {7}, .key = "l"}, start + 9s);
  queue.failed(start + 9s, false);
  CHECK(queue.take_ended().keys == std::vector<std::string>{"k", "l"});

  const auto report = parse_push(queue.next_push()).value();
  REQUIRE(report.size() == 1);
  CHECK(report[0].output.payload.kind == Payload::Kind::loss);
  CHECK(report[0].output.sockets == std::vector<std::uint64_t>{3, 7, 500});
  queue.confirmed(start + 10s);
  CHECK(queue.next_push().empty());
}

TEST_CASE("output that is lost together with its socket's close isn't reported") {
  std::uint64_t serial = 0;
  OutputQueue queue(self, serial);
  const Instant start(1h);
  queue.add({.payload = text("a"), .sockets = {3}, .key = "k"}, start);
  queue.add({.payload = {Payload::Kind::close, text("").data}, .sockets = {3}, .key = "k"}, start);
  queue.failed(start + 9s, false);
  CHECK_FALSE(queue.has_losses());
}

TEST_CASE("a socket drops a second reply, and the late output of a former owner") {
  using enum OutputFilter::Verdict;
  OutputFilter filter;
  CHECK(filter.judge({text("a"), {}, 1, 10, {0, 5}}) == passes);
  CHECK(filter.judge({text("a"), {}, 1, 20, {0, 6}}) == repeated);
  CHECK(filter.judge({text("b"), {}, 0, 10, {0, 5}}) == lost);
  CHECK(filter.judge({text("c"), {}, 0, 10, {1, 2}}) == passes);  // after a restore
}

TEST_CASE("output goes on when the store has lost changes, and the loss is reported once") {
  using enum OutputFilter::Verdict;
  OutputFilter filter;
  const ProcessId next_owner = GENERATE(10u, 20u);
  CHECK(filter.judge({text("a"), {}, 1, 10, {0, 300}, WallTime(10s)}) == passes);
  CHECK(filter.judge({text("b"), {}, 2, next_owner, {0, 5}, WallTime(12s)}) == rolled_back);
  CHECK(filter.judge({text("c"), {}, 3, next_owner, {0, 6}, WallTime(12s)}) == passes);
}

using Round = ProcessWatch::Round;

// The second in which the first process is declared dead, or -1 if that doesn't happen within a minute.
int death(const std::function<Round(int second)>& round_at) {
  ProcessWatch watch;
  for (int second = 0; second < 60; second += 2)
    if (!watch.find_dead(Instant(1h) + 1s * second, round_at(second)).empty()) return second;
  return -1;
}

TEST_CASE("a process is dead without its lease or without gossip, while the watcher is sound") {
  CHECK(death([](int now) { return Round{{{gateway, now, true}}, now}; }) == -1);
  CHECK(death([](int now) { return Round{{{gateway}}, now}; }) == 2);
  CHECK(death([](int now) { return Round{{{gateway, 0, true}}, now}; }) == 8);
  CHECK(death([](int now) { return Round{{{gateway, now, false}}, now}; }) == 12);
  CHECK(death([](int now) { return Round{{{gateway, now, false}}, now, true}; }) == -1);
  // The watcher is cut off for 20 s, and hears the gateway 4 s after its return.
  CHECK(death([](int now) { return Round{{{gateway, now, now >= 24}}, now, now < 20}; }) == -1);
  CHECK(death([](int now) { return Round{{{gateway, now, false}}, now, now < 20}; }) == 30);
  // A broken link between two other members causes a suspicion every few seconds.
  CHECK(death([](int now) { return Round{{{gateway, now, false}}, now, now % 6 == 0}; }) == 16);
  // The store takes no renewals for 30 s, and the watcher's comes first.
  CHECK(death([](int now) { return Round{{{gateway, std::max(now, 34), true}}, std::max(now, 30)}; }) == -1);
}

TEST_CASE("removing the lease of a running process doesn't make it dead any sooner") {
  api::View view;
  view.cluster = "blue";
  api::MemberView& member = view.members.emplace_back();
  member.address = "10.0.0.2:7601";
  member.process = std::to_string(gateway);
  ownership::Presence lease{{.cluster = view.cluster, .address = member.address}, std::to_string(gateway)};

  // The gateway's last renewal is at second 10, and its lease is missing from second 14 until `back`.
  const auto death_if_back_at = [&](
                                    int back, const std::function<void(int)>& gossip_at = [](int) {}) {
    return death([&](int now) {
      gossip_at(now);
      lease.beat = now < back ? std::min(now, 10) : now;
      return Round{{life_signs_of(gateway, {&lease, now < 14 || now >= back ? 1U : 0U}, view)}, now};
    });
  };
  SECTION("if gossip hears it") {
    CHECK(death_if_back_at(18) == -1);
    CHECK(death_if_back_at(60) == 18);
  }
  SECTION("if gossip hears it, but has no process ids") {
    member.process.clear();
    CHECK(death_if_back_at(18) == -1);
    CHECK(death_if_back_at(60) == 18);
  }
  SECTION("if gossip gives up on it for a moment") {
    CHECK(death_if_back_at(18, [&](int now) {
            member.status = now == 16 ? ringpop::Status::faulty : ringpop::Status::alive;
          }) == -1);
  }
  SECTION("if the watcher has never seen its lease") {
    CHECK(death([&](int now) { return Round{{life_signs_of(gateway, {}, view)}, now}; }) == 8);
  }
  SECTION("if it belongs to another cluster") {
    lease.cluster = "green";
    view.members.clear();
    CHECK(death_if_back_at(18) == -1);
    CHECK(death_if_back_at(60) == 18);
  }
  SECTION("unless it has crashed") {
    member.status = ringpop::Status::faulty;
    CHECK(death([&](int now) { return Round{{life_signs_of(gateway, {}, view)}, now}; }) == 2);
  }
  SECTION("unless it has exited") {
    member.status = ringpop::Status::leave;
    member.gone = true;
    CHECK(death_if_back_at(60) == 16);
  }
  SECTION("unless another process has taken its address") {
    member.process = "3";
    CHECK(death_if_back_at(60) == 16);
  }
}

}  // namespace ringside::registry_test

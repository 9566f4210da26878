// Which alarms and messages are read from the store, which are sent, and when: one scenario for each case.
#include "daemon/messages/model/outbox_timer.hpp"

#include <algorithm>
#include <catch2/catch.hpp>

#include "daemon/messages/model/alarm_polls.hpp"
#include "tests/unit/keys/stored_alarms.hpp"
#include "tests/unit/messages/failed_message.hpp"
#include "tests/unit/messages/outbox_node.hpp"

namespace ringside::outbox_timer_test {
namespace {

using namespace std::chrono_literals;
using namespace outbox_node;

constexpr Instant start{1h};
constexpr WallTime wall{1'000'000'000ms};  // at `start`

constexpr Now after(Millis time) {
  return {start + time, wall + time};
}

const std::size_t ample_memory = Settings().memory;

// The timers of a table. The test plays the scheduler. Times count from `start`.
struct Timers : OutboxNode {
  explicit Timers(Settings settings = {}, std::size_t failing_max = limits::failing_timers)
      : OutboxNode(settings, failing_max) {
    now = after({});
  }

  // --- the scheduler

  // Fires the next timer, which puts its key into a queue.
  std::optional<messages::Due> begin_check(Millis time) {
    const auto fired = table.fire(Lane::stored, after(time));
    return fired ? std::optional(messages::Due{fired->key, std::any_cast<std::string>(fired->what)})
                 : std::nullopt;
  }
  void end_due(const messages::Due& due, messages::DueEnd how, Now at) {
    outboxes.ended(table, due, how, at);
  }
  void listed_alarm(const Alarm& alarm, Now at) { outboxes.listed(table, alarm, at); }
  // Ends checks until one yields a message.
  std::optional<messages::Due> take_due(Millis time) {
    now = after(time);
    while (next_due() <= now.steady) {
      auto due = begin_check(time);
      if (!due) continue;
      in_row(due->key, [&](AccessId) { outboxes.claim(table, *due, now); });
      if (!due->message) continue;
      in_flight[due->message->is_alarm() ? due->key : due->message->target] = *due;
      return due;
    }
    return std::nullopt;
  }
  std::optional<Alarm> fire(Millis time) {
    const auto due = take_due(time);
    return due ? std::optional(Alarm{due->key, due->message->due}) : std::nullopt;
  }
  // Starts all deliveries that are due, and returns their targets, as in "a1 b1 alarm".
  std::string fire_all(Millis time) {
    std::string text;
    while (const auto due = take_due(time))
      text += (text.empty() ? "" : " ") + (due->message->is_alarm() ? "alarm" : due->message->target);
    return text;
  }
  void end(const std::string& name, messages::DueEnd how, Millis time) {
    end_due(in_flight.at(name), how, now = after(time));
  }
  // Stores the result of a delivery, and ends it.
  void record(const std::string& name, const Change& result, Millis time) {
    now = after(time);
    edit(in_flight.at(name).key, result);
    flush();
    end(name, messages::DueEnd::goes_on, time);
  }
  void succeed(const std::string& name, Millis time) {
    record(name, {.delivered = in_flight.at(name).message->id}, time);
  }
  void refuse(const std::string& name, bool is_final, Millis time) {
    const messages::MessagePtr& message = in_flight.at(name).message;
    record(name,
           {.operations = message_ops(
                {{message->id, test::failing_until(*message, is_final ? WallTime{} : wall + time + 1s)}})},
           time);
  }

  // --- rows

  void in_row(const std::string& key, const std::function<void(AccessId)>& use) {
    if (begin(++accesses, key, {.takes_turn = false}) == Begun::waits) read();
    (void)table.take_events();
    use({accesses});
    table.end(key, {accesses}, now);
  }
  void edit(const std::string& key, const Change& change) {
    in_row(key, [&](AccessId id) { REQUIRE(table.commit(key, id, &change, now) == Committed::waits); });
  }
  void flush() { write(take()); }
  // The receiver is the target without its last letter. Only a message without a delay keeps order.
  messages::MessageChange message(const std::string& target, std::optional<Millis> due = {},
                                  std::string queue = "default") {
    return {.message = messages::Message{.id = delivery_id(now.wall, "k", rng),
                                         .receiver = target.substr(0, target.size() - 1),
                                         .target = target,
                                         .queue = std::move(queue),
                                         .body = Value::make(""),
                                         .keeps_order = !due,
                                         .due = due ? wall + *due : now.wall}};
  }
  void send(std::vector<messages::MessageChange> messages, const std::string& key = "k") {
    edit(key, {.operations = message_ops(std::move(messages))});
    flush();
  }
  void others_set(const Alarm& alarm) {
    Row& row = store[alarm.key];
    if (std::exchange(row.alarm, alarm.due) != alarm.due) row.version = row.version.next(rng);
  }
  // A poll finds an alarm that another member has stored.
  void add(const std::string& key, Millis due, Millis time = {}) {
    others_set({key, wall + due});
    listed_alarm({key, wall + due, std::string(messages::alarm_queue)}, after(time));
  }

  [[nodiscard]] Instant next_due() const { return table.next_due(Lane::stored); }
  [[nodiscard]] std::size_t size() const { return table.size(Table::List::resident); }
  [[nodiscard]] std::size_t untried() const { return outboxes.untried(); }

  std::map<std::string, messages::Due> in_flight;  // by target; an alarm by its key
  std::uint64_t accesses = 0;
};

// A store with 30,000 overdue alarms, and the alarm "later" that is due after 4 seconds.
struct Backlog : Timers {
  static constexpr std::size_t overdue = 30'000;
  static_assert(overdue > limits::alarms_untried);

  explicit Backlog(std::size_t failing_max = limits::failing_timers) : Timers({}, failing_max) {
    for (std::size_t i = 0; i < overdue; ++i) alarms.push_back({std::to_string(100'000 + i), wall - 1h});
    alarms.push_back({"later", wall + 4s});
    for (const Alarm& alarm : alarms) {
      index.add(0, alarm);
      others_set(alarm);
    }
  }
  void tick(Millis now) { polls.tick(after(now), ring::all_slices); }
  // Reads pages for as long as `polls` asks for them, and returns their alarms.
  std::vector<Alarm> read(Millis now) {
    std::vector<Alarm> all;
    while (const auto scan = polls.next(untried())) {
      const AlarmPage page = index.page(*scan, limits::alarm_page);
      for (const Alarm& alarm : page.alarms) listed_alarm(all.emplace_back(alarm), after(now));
      polls.read(page);
    }
    return all;
  }
  // The app refuses all alarms that are due. Returns whether "later" is among them.
  bool fail_all(Millis now) {
    bool has_later = false;
    while (const auto alarm = fire(now)) {
      has_later = has_later || alarm->key == "later";
      end(alarm->key, messages::DueEnd::failed, now);
    }
    return has_later;
  }

  std::vector<Alarm> alarms;  // in the order of a scan
  test::StoredAlarms index;
  messages::AlarmPolls polls;
};

}  // namespace

TEST_CASE("alarms are sent in the order of their time, and none before it") {
  Timers alarms({.memory = 0});
  alarms.add("b", 2s);
  alarms.add("a", 1s);
  CHECK_FALSE(alarms.fire(999ms));
  CHECK(alarms.next_due() == start + 1s);
  CHECK(alarms.table.next_due(Lane::memory) == never);
  CHECK(alarms.fire(2s) == Alarm{"a", wall + 1s});
  CHECK(alarms.fire(2s) == Alarm{"b", wall + 2s});
  CHECK_FALSE(alarms.fire(2s));
  CHECK(alarms.untried() == 2);
  alarms.succeed("a", 2s);
  alarms.succeed("b", 2s);
  CHECK_FALSE(alarms.fire(2s));
  CHECK(alarms.size() == 0);
  CHECK(alarms.untried() == 0);
  CHECK(alarms.table.find("a") == nullptr);
}

TEST_CASE("a failed alarm is retried after 1, 2, 4 ... 240 seconds, also if its row is evicted") {
  Timers alarms({.memory = GENERATE(std::size_t{0}, ample_memory)});
  alarms.add("a", 0s);
  Millis at{};
  for (const auto pause : {1s, 2s, 4s, 8s, 16s, 32s, 64s, 128s, 240s, 240s, 240s, 240s}) {
    REQUIRE(alarms.fire(at) == Alarm{"a", wall});
    alarms.end("a", messages::DueEnd::failed, at);
    CHECK_FALSE(alarms.fire(at));
    alarms.add("a", 0s, at);  // the store still has it
    CHECK(alarms.next_due() == start + at + pause);
    CHECK(alarms.untried() == 0);
    at += pause;
  }
}

TEST_CASE("a look that has claimed nothing is repeated at once, unless another member serves the key") {
  Timers alarms;
  alarms.add("a", 0s);
  const messages::Due look = alarms.begin_check(0s).value();
  const bool is_ours = GENERATE(true, false);
  alarms.end_due(look, is_ours ? messages::DueEnd::goes_on : messages::DueEnd::elsewhere, after(1s));
  CHECK(alarms.untried() == (is_ours ? 1 : 0));
  CHECK(alarms.fire_all(1s) == (is_ours ? "alarm" : ""));
}

TEST_CASE("a new alarm time for a key replaces the former one") {
  Timers alarms;
  alarms.add("a", 0s);
  SECTION("before it is due") {
    alarms.add("a", 2s);
    CHECK_FALSE(alarms.fire(0s));
    CHECK(alarms.next_due() == start + 2s);
  }
  SECTION("after it has failed, which resets the backoff") {
    for (const auto at : {0s, 1s}) {
      REQUIRE(alarms.fire(at));
      alarms.end("a", messages::DueEnd::failed, at);
    }
    alarms.add("a", 2s, 1s);
    REQUIRE(alarms.fire(2s) == Alarm{"a", wall + 2s});
    CHECK(alarms.untried() == 1);
    alarms.end("a", messages::DueEnd::failed, 2s);
    CHECK(alarms.next_due() == start + 3s);
  }
  SECTION("while it is in flight: the app's response has set the next one") {
    REQUIRE(alarms.fire(0s));
    alarms.edit("a", {.alarm = wall + 5s, .delivered = messages::alarm_id(wall)});
    alarms.flush();
    CHECK_FALSE(alarms.fire(5s));
    alarms.end("a", messages::DueEnd::goes_on, 5s);
    CHECK(alarms.fire(5s) == Alarm{"a", wall + 5s});
  }
}

TEST_CASE("the number of failing alarms in memory is limited") {
  Timers alarms({}, 2);
  for (const char* key : {"a", "b", "c"}) alarms.add(key, 0s);
  for (const auto at : {0s, 1s}) {
    while (const auto alarm = alarms.fire(at)) alarms.end(alarm->key, messages::DueEnd::failed, at);
    CHECK(alarms.size() == 2);
    CHECK(alarms.untried() == 0);
  }
}

TEST_CASE("each receiver gets one message of a key at a time, in order, also if the row is evicted") {
  Timers node({.memory = GENERATE(std::size_t{0}, ample_memory)});
  node.send({node.message("a1"), node.message("a2"), node.message("b1"), node.message("a3", 1s)});
  CHECK(node.fire_all(1s) == "a1 b1");
  node.succeed("a1", 1s);
  CHECK(node.fire_all(1s) == "a2");
  node.succeed("a2", 1s);
  CHECK(node.fire_all(1s) == "a3");
  for (const char* name : {"a3", "b1"}) node.succeed(name, 1s);
  CHECK(node.fire_all(1s) == "");
  CHECK(node.size() == 0);
  CHECK(node.stored_outbox() == nullptr);
}

TEST_CASE("a failing message holds up the later ones to its receiver, and a dead one does not") {
  Timers node;
  node.send({node.message("a1"), node.message("a2")});
  REQUIRE(node.fire_all(0s) == "a1");
  node.refuse("a1", false, 0s);
  CHECK(node.fire_all(999ms) == "");
  CHECK(node.fire_all(1s) == "a1");
  node.refuse("a1", true, 1s);
  CHECK(node.fire_all(1s) == "a2");
  node.succeed("a2", 1s);
  CHECK(node.size() == 0);
}

TEST_CASE("each receiver's backlog takes turns with its unordered messages") {
  Timers node;
  for (const char last : std::string("123456789ABC"))
    node.send({node.message({'a', last}), node.message({'b', last})});
  node.send({node.message("ax", 1ms), node.message("ay", 1ms)});
  CHECK(node.fire_all(2ms) == "a1 b1");
  const auto next_after = [&](const std::string& name) {
    node.succeed(name, 2ms);
    return node.fire_all(2ms);
  };
  CHECK(next_after("a1") == "ax");
  CHECK(next_after("b1") == "b2");
  CHECK(next_after("ax") == "a2");
  CHECK(next_after("a2") == "ay");
}

TEST_CASE("a key has a limited number of messages in flight, and other keys do not wait behind them") {
  Timers node;
  std::vector<messages::MessageChange> many;
  for (std::size_t i = 0; i <= limits::outbox_in_flight; ++i)
    many.push_back(node.message(std::to_string(i) + "x"));
  node.send(many);
  node.now = after(1ms);
  node.send({node.message("a1")}, "other");
  CHECK_THAT(node.fire_all(2ms), Catch::StartsWith("0x a1 1x 2x"));
  CHECK(node.in_flight.size() == limits::outbox_in_flight + 1);
  node.succeed("3x", 2ms);
  CHECK(node.fire_all(2ms) == many.back().message->target);
}

TEST_CASE("a fan-out doesn't hide a later message that is for the key itself, or that is due earlier") {
  Timers node;
  node.now = after(1ms);
  std::vector<messages::MessageChange> many;
  for (std::size_t i = 0; i < 2 * limits::outbox_in_flight; ++i)
    many.push_back(node.message(std::to_string(i) + "x"));
  SECTION("for the key itself") {
    many.push_back(node.message("k1"));
    node.send(many);
    CHECK_THAT(node.fire_all(1ms), Catch::EndsWith(" 15x k1"));
  }
  SECTION("due earlier, because the clock was set back") {
    many.push_back(node.message("a1"));
    many.back().message->due = wall;
    node.send(many);
    CHECK_THAT(node.fire_all(1ms), Catch::StartsWith("a1 0x 1x"));
  }
}

TEST_CASE("the next message to a receiver starts when the turn of the last one ends, and names it") {
  Timers node;
  const auto handle = [&node](const std::string& target) {
    messages::Due& due = node.in_flight.at(target);
    due.is_unconfirmed = true;
    node.outboxes.handled(node.table, due, node.now);
  };
  node.send({node.message("a1"), node.message("a2"), node.message("a3")});
  CHECK(node.fire_all(0s) == "a1");
  handle("a1");
  CHECK(node.fire_all(0s) == "a2");
  CHECK(node.in_flight.at("a2").after == node.in_flight.at("a1").message->id);

  SECTION("if the receiver turns it away, it waits for the confirmation") {
    node.end("a2", messages::DueEnd::postponed, 0s);
    CHECK(node.fire_all(0s).empty());
    node.succeed("a1", 0s);
    CHECK(node.fire_all(0s) == "a2");
    CHECK_FALSE(node.in_flight.at("a2").after);
  }
  SECTION("if the first commit is lost, the first message is next again") {
    handle("a2");
    node.refuse("a1", false, 0s);
    CHECK(node.fire_all(0s).empty());
    CHECK(node.fire_all(1s) == "a1");
  }
}

TEST_CASE("a message on its last attempt doesn't share the commit of the one before it") {
  Timers node;
  const std::string receiver = GENERATE("a", "k");
  const std::optional<Millis> due = GENERATE(std::optional<Millis>(), std::optional<Millis>(0ms));
  const std::int64_t most_runs = GENERATE(1, 2);
  std::vector sent{node.message(receiver + "1", due), node.message(receiver + "2", due)};
  for (messages::MessageChange& each : sent) each.message->set_options({.most_runs = most_runs});
  node.send(sent);
  REQUIRE(node.fire_all(0s) == receiver + "1");
  messages::Due& first = node.in_flight.at(receiver + "1");
  if (receiver == "k") node.edit("k", {.delivered = first.message->id});
  first.is_unconfirmed = true;
  node.outboxes.handled(node.table, first, node.now);
  CHECK(node.fire_all(0s) == (most_runs == 1 ? "" : receiver + "2"));
  if (receiver != "k") node.edit("k", {.delivered = first.message->id});
  node.flush();
  node.end(receiver + "1", messages::DueEnd::goes_on, 0s);
  CHECK(node.fire_all(0s) == (most_runs == 1 ? receiver + "2" : ""));
}

TEST_CASE("the store doesn't wait for the changes of messages that may be far off") {
  Timers node;
  std::size_t expected = 1;  // the unconfirmed message itself
  SECTION("a backlog") {
    node.send({node.message("b1"), node.message("b2"), node.message("c1", 0ms)});
    expected += 3;
  }
  SECTION("delayed messages") {
    node.send({node.message("b1", 1h), node.message("c1", 1h)});
  }
  SECTION("a backlog in another queue, which isn't moving") {
    node.send({node.message("b1", {}, "slow"), node.message("b2", {}, "slow")});
  }
  SECTION("a paused message, and the ones behind it") {
    node.paused.patterns = {"b1"};
    node.send({node.message("b1"), node.message("b2")});
  }
  SECTION("a message that is backing off, and the ones behind it") {
    node.send({node.message("b1"), node.message("b2")});
    REQUIRE(node.fire_all(0s) == "b1");
    node.refuse("b1", false, 0s);
  }
  node.send({node.message("a1")});
  REQUIRE_THAT(node.fire_all(0s), Catch::EndsWith("a1"));
  node.outboxes.handled(node.table, node.in_flight.at("a1"), node.now);
  node.edit("k", {.operations = message_ops({node.message("d1", 1h)})});
  Batch batch;
  REQUIRE(node.table.take_writes(batch, node.now.steady) == 1);
  CHECK(batch.queued == expected);
}

TEST_CASE("the store waits for the changes of a key's own ordered messages, whichever queues they are in") {
  Timers node;
  node.send(
      {node.message("k1", {}, "first"), node.message("k2", {}, "second"), node.message("k3", {}, "third")});
  const messages::Due first = node.take_due(0s).value();
  node.edit("k", {.delivered = first.message->id});
  node.outboxes.handled(node.table, first, node.now);
  Batch batch;
  REQUIRE(node.table.take_writes(batch, node.now.steady) == 1);
  CHECK(batch.queued == 2);
}

TEST_CASE("a parked message stays parked if its id has run in another queue meanwhile") {
  Timers node;
  messages::MessageChange sent = node.message("a1", 0ms, "limited");
  node.send({sent});
  const messages::Due parked = node.take_due(0s).value();
  node.outboxes.park(node.table, parked, node.now);
  sent.id = sent.message->id;
  sent.message->queue = "other";
  node.send({sent});
  node.outboxes.handled(node.table, node.take_due(0s).value(), node.now);
  CHECK_FALSE(node.outboxes.unpark(node.table, parked));
}

TEST_CASE("a message waits for an unconfirmed one that has been replaced or cancelled") {
  Timers node;
  const std::optional<Millis> due = GENERATE(std::optional<Millis>(), std::optional<Millis>(0ms));
  messages::MessageChange first = node.message("a1", due), second = node.message("a2", due);
  first.message->name = second.message->name = "n";
  node.send({first});
  REQUIRE(node.fire_all(0s) == "a1");
  node.in_flight.at("a1").is_unconfirmed = true;
  node.outboxes.handled(node.table, node.in_flight.at("a1"), node.now);
  if (GENERATE(false, true)) node.send({{first.message->id}});
  node.send({second, node.message("b1")});
  CHECK(node.fire_all(0s) == "b1");
  node.end("a1", messages::DueEnd::goes_on, 0s);
  CHECK(node.fire_all(0s) == "a2");
}

TEST_CASE("the timer of a key that another member serves stops, however many queues have messages") {
  Timers node;
  node.send(
      {node.message("a1", {}, "first"), node.message("b1", {}, "second"), node.message("c1", {}, "third")});
  for (int fired = 0; const auto due = node.begin_check(0s); ++fired) {
    REQUIRE(fired < 3);
    node.end_due(*due, messages::DueEnd::elsewhere, node.now);
  }
  CHECK(node.size() == 0);
}

TEST_CASE("a key joins its other queues although one of them has no room") {
  Timers node;
  node.send({node.message("a1", {}, "full"), node.message("b1", {}, "slow"), node.message("c1", {}, "code")});
  node.end_due(node.begin_check(0s).value(), messages::DueEnd::elsewhere, node.now);
  CHECK(node.begin_check(0s).value().queue == "slow");
  CHECK(node.fire_all(0s) == "c1");
}

TEST_CASE("a key doesn't ask a queue again at once if there was no room for its message") {
  Timers node;
  node.send({node.message("a1"), node.message("b1")});
  node.end_due(node.take_due(0s).value(), messages::DueEnd::elsewhere, node.now);
  CHECK(node.size() == 0);
}

TEST_CASE("a message is not sent before it is stored, and never if its write is refused") {
  Timers node;
  node.send({node.message("a1")});
  node.edit("k", {.operations = message_ops({node.message("b1")})});
  CHECK(node.fire_all(0s) == "a1");
  const bool is_refused = GENERATE(false, true);
  if (is_refused) node.others_set({"k", wall + 1h});
  node.flush();
  node.succeed("a1", 0s);
  CHECK(node.fire_all(0s) == (is_refused ? "" : "b1"));
}

TEST_CASE("a message does not overtake one whose cancel is not stored") {
  Timers node;
  const messages::MessageChange first = node.message("a1");
  node.send({first, node.message("a2")});
  node.edit("k", {.operations = message_ops({{first.message->id}})});
  CHECK(node.fire_all(0s) == "");
  node.flush();
  CHECK(node.fire_all(0s) == "a2");
}

TEST_CASE("after failures of the store all messages of a key pause, until a write succeeds") {
  Timers node;
  node.send({node.message("a1"), node.message("b1")});
  Millis at{};
  for (const auto pause : {1s, 2s, 4s}) {
    node.end_due(node.begin_check(at).value(), messages::DueEnd::failed, after(at));
    node.listed_alarm({"k", wall}, after(at));
    at += pause;
    CHECK(node.next_due() == start + at);
  }
  CHECK(node.fire_all(4s) == "");
  node.send({node.message("c1")});
  CHECK(node.fire_all(4s) == "a1 b1 c1");
}

TEST_CASE("the alarm is a message of its key to itself, and its pause holds up no other message") {
  Timers node;
  node.add("k", 0s);
  node.send({node.message("k1"), node.message("a1")});
  CHECK(node.fire_all(0s) == "alarm a1");
  node.end("k", messages::DueEnd::failed, 0s);
  CHECK(node.fire_all(0s) == "k1");
  node.succeed("k1", 0s);
  CHECK(node.fire_all(999ms) == "");
  CHECK(node.fire_all(1s) == "alarm");
}

TEST_CASE("a later message is left to the polls, except while an earlier one hides it from them") {
  Timers node;
  node.send({node.message("a1", 1min), node.message("b1", 2min)});
  CHECK(node.size() == 0);
  node.listed_alarm({"k", wall + 1min}, after(59s));
  CHECK(node.fire_all(1min) == "a1");
  CHECK(node.fire_all(2min) == "b1");
}

TEST_CASE("a poll that lists a time which the cached row lacks makes the look read the row") {
  Timers node;
  node.send({node.message("a1", 1h)});
  Row& row = node.store["k"];
  row.version = row.version.next(node.rng);
  row.parts.set(messages::Outbox::with(node.stored_outbox(), std::array{node.message("b1", 1s)}, wall));
  node.listed_alarm({"k", wall + 1s}, after(0s));
  CHECK(node.fire_all(1s) == "b1");
}

TEST_CASE("an alarm whose handler sets the same time again is not repeated at once") {
  Timers node;
  node.add("k", 0s);
  REQUIRE(node.fire(0s));
  node.record("k", {.alarm = wall, .delivered = messages::alarm_id(wall)}, 0s);
  CHECK(node.next_due() == start + limits::alarm_poll);
}

TEST_CASE("a failed alarm takes the pause that it is given, and counts its attempts in memory") {
  Timers node;
  node.add("k", 0s);
  REQUIRE(node.fire(0s));
  node.in_flight["k"].pause = 1min;
  node.end("k", messages::DueEnd::failed, 0s);
  CHECK_FALSE(node.fire(1min - 1ms));
  const messages::MessagePtr again = node.take_due(1min).value().message;
  CHECK((again->failures == 1 && again->attempts.runs == 1));
}

TEST_CASE("the suspicion and the pause of an alarm are stored, and the next alarm has neither") {
  Timers node({.memory = 0});
  node.add("k", 0s);
  REQUIRE(node.fire(0s));
  messages::Message alarm = messages::alarm_of("k", wall, Value::make("span"));
  alarm.due = wall + 2s;
  alarm.attempts = {messages::PoisonStatus::suspect, 2, 1, {}, wall};
  node.record("k", {.operations = message_ops({{alarm.id, alarm}})}, 0s);
  CHECK_FALSE(node.fire(1999ms));
  const messages::MessagePtr again = node.take_due(2s).value().message;
  CHECK((again->id == alarm.id && again->attempts == alarm.attempts && again->trace == "span"));
  node.record("k", {.alarm = wall + 3s, .delivered = alarm.id}, 2s);
  CHECK(node.take_due(3s).value().message->attempts == messages::Attempts());
}

TEST_CASE("a paused message holds up only those that keep order behind it, until a poll after the pause") {
  Timers node({.memory = GENERATE(std::size_t{0}, ample_memory)});
  node.paused.patterns = {"a1"};
  node.send({node.message("a1"), node.message("a2"), node.message("b1"), node.message("a3", 1min)});
  REQUIRE(node.fire_all(0s) == "b1");
  node.succeed("b1", 0s);
  REQUIRE(node.fire_all(1min) == "a3");  // the paused one hides it from the polls
  node.succeed("a3", 1min);
  node.listed_alarm({"k", wall}, after(1min));
  CHECK(node.fire_all(1min) == "");
  CHECK((node.size() == 0 && node.take().empty()));
  node.paused = {};
  node.listed_alarm({"k", wall}, after(2min));
  CHECK(node.fire_all(2min) == "a1");
}

TEST_CASE("a key waits in each of its queues, so a backlog in one does not hide the others") {
  Timers node({.memory = GENERATE(std::size_t{0}, ample_memory)});
  node.send(
      {node.message("a1", {}, "export"), node.message("b1", {}, "export"), node.message("c1", {}, "code")});
  const messages::Due waiting = node.begin_check(0s).value();
  REQUIRE(waiting.queue == "export");
  CHECK(node.fire_all(0s) == "c1");
  node.send({node.message("d1", {}, "export"), node.message("e1", 1min, "mail")});
  CHECK(node.fire_all(1min) == "e1");
  node.end_due(waiting, messages::DueEnd::goes_on, after(1min));
  CHECK(node.fire_all(1min) == "a1 b1 d1");
}

TEST_CASE("a key joins the queue that a poll names without reading its row, and only once") {
  Timers node;
  node.listed_alarm({"k", wall, "export"}, after(0s));
  CHECK(node.begin_check(0s).value().queue == "export");
  node.listed_alarm({"k", wall + 1ms, "export"}, after(1s));
  CHECK_FALSE(node.begin_check(1s));
  CHECK_FALSE(node.table.find("k")->known);
}

TEST_CASE("a queue that has used up an outbox's deliveries leaves one for each other queue") {
  Timers node;
  std::vector<messages::MessageChange> many;
  for (std::size_t i = 0; i <= limits::outbox_in_flight; ++i)
    many.push_back(node.message(std::to_string(i) + "x"));
  node.send(many);
  node.fire_all(0s);
  node.send({node.message("a1", {}, "code"), node.message("b1", {}, "code")});
  CHECK(node.fire_all(0s) == "a1");
}

TEST_CASE("the queues of one group leave some of an outbox's deliveries for other groups") {
  Timers node;
  std::vector<messages::MessageChange> many;
  for (std::size_t i = 0; i < 3 * limits::outbox_in_flight; ++i)
    many.push_back(node.message(std::to_string(i) + "x", {}, "export:" + std::to_string(i)));
  node.send(many);
  node.fire_all(0s);
  node.send({node.message("a1", {}, GENERATE("code", "export"))});
  CHECK(node.fire_all(0s) == "a1");
}

TEST_CASE("a sweep continues where it has paused") {
  Backlog node;
  const auto pause = node.alarms.begin() + limits::alarms_untried;
  node.tick(0s);
  CHECK(std::ranges::equal(node.read(0s), std::span(node.alarms.begin(), pause)));
  node.tick(1s);
  CHECK(node.read(1s).empty());
  CHECK_FALSE(node.fail_all(1s));
  CHECK(std::ranges::equal(node.read(1s), std::span(pause, node.alarms.end() - 1)));
}

TEST_CASE("a current alarm is read while a sweep pauses") {
  Backlog node;
  node.tick(0s);
  REQUIRE(node.read(0s).size() == limits::alarms_untried);
  node.tick(3s);
  CHECK_FALSE(node.polls.next(2 * limits::alarms_untried));  // the current alarms have a limit, too
  CHECK(node.read(3s) == std::vector{node.alarms.back()});
}

TEST_CASE("30,000 alarms that keep failing do not hide one that is due later") {
  // With the lower limit most of them are dropped from memory, and each sweep finds them again.
  Backlog node(GENERATE(std::size_t{limits::failing_timers}, std::size_t{100}));
  for (Millis now{}; now <= 4s; now += limits::alarm_poll) {
    CAPTURE(now.count());
    node.tick(now);
    node.read(now);
    CHECK(node.fail_all(now) == (now == 4s));
  }
}

TEST_CASE("sweeps read ten pages a poll on average, and the current scans go on") {
  messages::AlarmPolls polls;
  Millis time{};
  // A sweep has 30 pages.
  const auto sweeps = [&](const ring::Slices& slices) {
    polls.tick(after(time += limits::alarm_poll), slices);
    int swept = 0, current = 0;
    while (const auto scan = polls.next(0)) {
      AlarmPage page;
      if (scan->from != WallTime{})
        ++current;
      else if (++swept < 30)
        page.last = {0, Alarm{"k", wall}};
      polls.read(page);
    }
    CHECK(current == 1);
    return swept > 0;
  };
  for (const bool expected : {true, false, false, true}) CHECK(sweeps(ring::Slices().set(0)) == expected);
  CHECK(sweeps(ring::all_slices));  // new slices do not wait
  CHECK_FALSE(sweeps(ring::all_slices));
  polls.sweep_soon();
  CHECK(sweeps(ring::all_slices));
}

}  // namespace ringside::outbox_timer_test

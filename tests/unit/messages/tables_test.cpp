// Messages and receipts in both engines.
#include "daemon/messages/tables.hpp"

#include "daemon/key_service/store_health.hpp"
#include "daemon/messages/node.hpp"
#include "tests/unit/messages/failed_message.hpp"
#include "tests/unit/store/place.hpp"
#include "tests/unit/store/schema_checks.hpp"

namespace ringside::tables_test {
namespace {

using namespace std::chrono_literals;
using messages::Message;
using messages::MessageChange;
using test::death_of;
using test::failing_until;

constexpr WallTime now = test::store_now;

auto fields_of(const Message& m) {
  return std::tuple_cat(
      std::tie(m.id, m.receiver, m.name, m.target, *m.body, m.trace, m.has_sender, m.keeps_order, m.every,
               m.due, m.failures, m.failing_since, m.cause, m.number, m.is_detached, m.attempts, m.options()),
      std::tuple(m.response ? m.response->bytes() : "none"));
}

messages::OutboxPtr outbox_in(const keys::Row& row) {
  return messages::outbox_of(row.parts);
}

std::string targets(const messages::OutboxPtr& outbox) {
  std::string text;
  for (const auto& message : messages::messages_of(outbox)) text += message->target;
  return text;
}

// A store, and the rows as their owner has them in memory. The rows have no values.
struct Outboxes {
  explicit Outboxes(const std::string& engine) : place(engine), store(test::open_store(place.where())) {}

  Message message(const std::string& key, const std::string& target, WallTime due = now) {
    return {.id = keys::delivery_id(now, key, rng),
            .receiver = "r",
            .target = target,
            .body = keys::Value::make(""),
            .due = due};
  }
  keys::Write write_of(const std::string& key, const std::vector<MessageChange>& changes) {
    const auto& [name, row] = *rows.try_emplace(key).first;
    keys::Write write{.key = name,
                      .row = {.version = row.version.next(rng), .value = nullptr, .expires = now},
                      .was = row.version,
                      .had = row.parts};
    write.row.parts.set(messages::Outbox::with(outbox_in(row), changes, now));
    return write;
  }
  void change(const std::string& key, const std::vector<MessageChange>& changes) {
    const keys::Write write = write_of(key, changes);
    REQUIRE(test::outcomes(store->write(std::array{write}, now)) == "s");
    keys::Row& row = rows[key] = write.row;
    row.parts = row.parts.trimmed(row.parts, row.version);
  }
  Message send(const std::string& key, const std::string& target, WallTime due = now) {
    const Message sent = message(key, target, due);
    change(key, {{.message = sent}});
    return sent;
  }
  Message send_dead(const std::string& key, const Message& sent) {
    change(key, {{.message = sent}});
    change(key, {death_of(sent)});
    return sent;
  }
  keys::Row read(std::string_view key) { return store->read(std::array{key})->front(); }
  // The targets of all pages.
  std::string list(messages::MessageScan scan = {}, int most = 99) {
    for (std::string text;;) {
      const auto page = messages::list_messages(*store, scan, most);
      REQUIRE((page && std::ssize(page->items) <= most && text.size() < 99));
      for (const auto& each : page->items) text += each.message->target;
      if (!page->last) return text;
      scan.after = page->last->key;
      scan.after_number = page->last->message->number;
    }
  }
  keys::StoredResponsePtr response(keys::RepeatId id, WallTime time, bool is_receipt = true) {
    return store->answers(std::array{keys::WantedResponse{id, "r", is_receipt}}, time)->front();
  }
  void sweep(WallTime time) { REQUIRE(store->maintain(time, ring::all_slices).has_value()); }

  const test::StorePlace place;
  const std::unique_ptr<store::Store> store;
  std::map<std::string, keys::Row> rows;
  Rng rng{1};
};

}  // namespace

TEST_CASE("messages are read and loaded with their rows, in order and with all their fields") {
  Outboxes at(GENERATE(from_range(test::engines())));
  const std::string odd("a %\n\0\xff", 6);
  Message full{.id = keys::delivery_id(now, odd, at.rng),
               .receiver = "r" + odd,
               .name = "n" + odd,
               .target = "/path?a=%20",
               .body = keys::Value::make("\n" + odd + std::string(5000, 'x'), "text/plain; a=b"),
               .trace = "span",
               .has_sender = true,
               .keeps_order = true,
               .is_detached = true,
               .every = 5s,
               .due = now + 1s,
               .failures = 3,
               .failing_since = now - 1s,
               .cause = "c" + odd,
               .attempts = {messages::PoisonStatus::isolated, 4, 2, 7s, now - 2s}};
  full.set_options({"0 2 * * * Europe/Berlin", "/dead?a=%20", 10min, 5, "t" + odd, "b" + odd});
  full.response = keys::Value::make("e" + odd);
  // Empty words must keep their places.
  Message marked = at.message(odd, "/"), with_baggage = at.message(odd, "/");
  marked.attempts.poison_status = messages::PoisonStatus::watched;
  marked.response = keys::Value::make("no");
  with_baggage.set_options({.cron = "0 2 * * *", .on_dead = "/d", .baggage = "a=b"});
  at.change(
      odd,
      {{.message = full}, {.message = at.message(odd, "/")}, {.message = marked}, {.message = with_baggage}});
  at.send("other", "o");
  const std::array<std::string_view, 3> names{"other", "none", odd};
  const auto read = at.store->read(names);
  const auto loaded = at.store->load(std::array<keys::WantedRow, 3>{{{names[0]}, {names[1]}, {names[2]}}});
  REQUIRE((read && loaded));
  for (std::size_t i = 0; i < names.size(); ++i)
    for (const messages::OutboxPtr& found : {outbox_in((*read)[i]), outbox_in((*loaded)[i].row)}) {
      CAPTURE(i);
      CHECK(std::ranges::equal(messages::messages_of(found),
                               messages::messages_of(outbox_in(at.rows[std::string(names[i])])),
                               [](const auto& a, const auto& b) { return fields_of(*a) == fields_of(*b); }));
    }
}

TEST_CASE("a write stores only the difference of an outbox") {
  Outboxes at(GENERATE(from_range(test::engines())));
  const Message a = at.send("k", "a"), b = at.send("k", "b");
  at.send("k", "c");
  at.place.run("UPDATE ringside_messages SET cause = 'untouched'");
  at.change("k", {{a.id, failing_until(a, now + 1s)}, {b.id}, {.message = at.message("k", "d")}});
  const messages::OutboxPtr outbox = outbox_in(at.read("k"));
  REQUIRE(targets(outbox) == "acd");
  CHECK(outbox->messages[0]->cause == "no");
  CHECK(outbox->messages[1]->cause == "untouched");

  std::vector<MessageChange> removals;
  for (const auto& message : outbox->messages) removals.push_back({message->id});
  at.change("k", removals);
  CHECK(outbox_in(at.read("k")) == nullptr);
  CHECK(at.list() == "");
}

TEST_CASE("a write that erases a key keeps a message that the key has again afterwards") {
  Outboxes at(GENERATE(from_range(test::engines())));
  const Message a = at.send("k", "a");
  at.send("k", "b");
  keys::Write write = at.write_of("k", {{a.id}});  // "b" is the same object before and after
  write.erases = true;
  REQUIRE(test::outcomes(at.store->write(std::array{write}, now)) == "s");
  CHECK(targets(outbox_in(at.read("k"))) == "b");
  CHECK(at.list() == "b");
}

TEST_CASE("a refused write changes no message, and returns the outbox that the store has") {
  Outboxes at(GENERATE(from_range(test::engines())));
  const Message a = at.send("k", "a");
  const std::array writes{at.write_of("k", {{a.id}, {.message = at.message("k", "x")}}),
                          at.write_of("l", {{.message = at.message("l", "c")}})};
  at.send("k", "b");
  const auto written = at.store->write(writes, now);
  REQUIRE(test::outcomes(written) == "vs");
  CHECK(targets(outbox_in(written->front().now)) == "ab");
  CHECK(at.list() == "abc");
}

TEST_CASE("the pages of a scan have the next message of each key in its slices and times once") {
  Outboxes at(GENERATE(from_range(test::engines())));
  keys::AlarmScan scan{
      .slices = ring::all_slices, .from = now, .until = now + 3ms, .column = messages::next_due_column};
  std::vector<keys::Alarm> expected, found;
  for (int i = 10; i < 30; ++i) {
    const std::string key = "a b" + std::to_string(i);
    const WallTime due = now + Millis(i % 5 - 1);
    at.change(key, {{.message = at.message(key, "/", due + 1ms)}, {.message = at.message(key, "/", due)}});
    if (i % 4 == 0)
      scan.slices.reset(static_cast<std::size_t>(ring::slice_of(key)));
    else if (due >= scan.from && due < scan.until)
      expected.push_back({key, due});
  }
  at.send_dead("dead", at.message("dead", "/"));
  keys::Write alarm = at.write_of("alarm", {});
  alarm.row.alarm = now;
  REQUIRE(test::outcomes(at.store->write(std::array{alarm}, now)) == "s");

  for (const int most : {1, 2, 100}) {
    CAPTURE(most);
    found.clear();
    do {
      const auto page = at.store->scan_alarms(scan, most);
      REQUIRE((page && std::ssize(page->alarms) <= most && found.size() <= expected.size()));
      found.insert(found.end(), page->alarms.begin(), page->alarms.end());
      scan.after = page->last;
    } while (scan.after);
    std::ranges::sort(found, {}, &keys::Alarm::key);
    CHECK(found == expected);
  }
  scan.column = "alarm";
  CHECK(at.store->scan_alarms(scan, 100)->alarms == std::vector<keys::Alarm>{{"alarm", now}});
}

TEST_CASE("a scan names a key's queue if all of its messages are in one") {
  Outboxes at(GENERATE(from_range(test::engines())));
  const auto send = [&](const std::string& key, const std::string& queue) {
    auto message = at.message(key, "/", now);
    message.queue = queue;
    at.change(key, {{.message = message}});
  };
  for (int i = 0; i < 40; ++i) send("long", "export");
  for (const char* queue : {"export", "code"}) send("mixed", queue);
  for (int i = 0; i < 2; ++i) send("plain", "export:50%");
  auto page = at.store->scan_alarms({.slices = ring::all_slices,
                                     .until = now + 1ms,
                                     .column = messages::next_due_column,
                                     .label = messages::only_queue_sql()},
                                    100);
  REQUIRE(page.has_value());
  std::ranges::sort(page->alarms, {}, &keys::Alarm::key);
  CHECK(page->alarms ==
        std::vector<keys::Alarm>{{"long", now, ""}, {"mixed", now, ""}, {"plain", now, "export:50%"}});
}

TEST_CASE("messages are listed by key and number, with the dead ones of a key last, in pages") {
  Outboxes at(GENERATE(from_range(test::engines())));
  const Message c = at.send("l", "c");
  at.send("l", "d");
  at.send("k", "a");
  const Message b = at.send("k", "b");
  at.change("k", {{b.id, failing_until(b, now + 1s)}});
  at.change("l", {death_of(c)});
  const auto& of_k = outbox_in(at.rows["k"])->messages;
  at.send("l m", "e");
  at.send("m", "f");
  for (const auto& [scan, expected] : std::vector<std::pair<messages::MessageScan, std::string>>{
           {{}, "abdcef"},
           {{.after = "k", .after_number = of_k[0]->number}, "bdcef"},
           {{.after = "k", .after_number = of_k[1]->number}, "dcef"},
           {{.only_failed = true}, "bc"},
           {{.after = "k", .after_number = of_k[1]->number, .only_failed = true}, "c"},
           {{.key = "l"}, "dc"},
           {{.key = "none"}, ""},
           {{.prefix = "l"}, "dce"},
           {{.prefix = "l "}, "e"},
           {{.has = [](const Message& each) { return each.target > "c"; }}, "def"},
       })
    for (const int most : {1, 3, 99}) {
      CAPTURE(most);
      CHECK(at.list(scan, most) == expected);
    }
  CHECK(messages::list_messages(*at.store, {}, 3)->items.at(2).key == "l");
}

TEST_CASE("a row without a value is listed and is not swept while it has a message, even a dead one") {
  Outboxes at(GENERATE(from_range(test::engines())));
  const bool is_dead = GENERATE(false, true);
  const Message a = at.send("k", "a");
  if (is_dead) at.change("k", {death_of(a)});
  at.sweep(now + 25h);
  CHECK((at.read("k").parts.undelivered() == 1 && at.list() == "a"));
  CHECK(at.store->list("", "", 10, now)->items.size() == 1);
  at.change("k", {{.id = a.id, .dead_since = is_dead ? std::optional(at.rows["k"].version) : std::nullopt}});
  CHECK(at.list() == "");
  CHECK(at.store->list("", "", 10, now)->items.empty());
  at.sweep(now + 50h);
  CHECK(at.read("k").version == keys::Version{});
}

TEST_CASE("a receipt outlives its expiry for as long as its message is stored") {
  Outboxes at(GENERATE(from_range(test::engines())));
  const Message kept = at.send("k", "a"), gone = at.message("k", "b");
  keys::Write write = at.write_of("r", {});
  write.answers = {keys::receipt_of(kept.id, now), keys::receipt_of(gone.id, now)};
  REQUIRE(test::outcomes(at.store->write(std::array{write}, now)) == "s");
  const auto receipts = [&at] { return std::ranges::count(at.place.of_answers("key"), 'r'); };
  at.sweep(now + 1min);
  CHECK(receipts() == 2);
  CHECK(at.response(kept.id, now + 1h) != nullptr);
  CHECK(at.response(kept.id, now + 1h, false) == nullptr);  // any other response has expired by then
  for (const WallTime time : {now + 1h, now + 2h}) {
    at.sweep(time);
    CHECK(receipts() == 1);
    CHECK(at.response(kept.id, time) != nullptr);
  }
  at.change("k", {{kept.id}});
  at.sweep(now + 3h);
  CHECK(receipts() == 0);
}

TEST_CASE("a receipt is made up only for a message that is late and no longer stored") {
  Outboxes at(GENERATE(from_range(test::engines())));
  const Message stored = at.send("k", "a"), gone = at.message("k", "b");
  const WallTime late = now + limits::receipt_time / 2;
  CHECK(at.response(stored.id, late) == nullptr);
  CHECK(at.response(gone.id, late - 1ms) == nullptr);
  CHECK(at.response(gone.id, late, false) == nullptr);
  const keys::StoredResponsePtr receipt = at.response(gone.id, late);
  CHECK((receipt && *receipt == *keys::receipt_of(gone.id, late)));
}

TEST_CASE("a row only counts its dead messages, which can be retried or erased") {
  Outboxes at(GENERATE(from_range(test::engines())));
  const Message a = at.send_dead("k", at.message("k", "a"));
  at.send_dead("k", at.message("k", "b"));
  at.send("k", "c");
  at.send_dead("l", at.message("l", "d"));
  const keys::Version version = at.rows["k"].version;
  for (const keys::Row& row : {at.read("k"), at.store->load(std::array{keys::WantedRow{"k"}})->at(0).row})
    CHECK((targets(outbox_in(row)) == "c" && outbox_in(row)->dead == 2 &&
           outbox_in(row)->last_dead_removal == version));

  const MessageChange retry{.id = a.id, .message = a, .dead_since = version};
  at.change("k", {retry, death_of(a)});
  CHECK(outbox_in(at.read("k"))->dead == 2);
  at.change("k", {retry});
  CHECK(at.list() == "cabd");

  for (const auto& [key, rest] : {std::pair{"k", "d"}, {"l", ""}}) {
    keys::Write erasure = at.write_of(key, {});
    erasure.row.parts = {};
    erasure.erases = true;
    REQUIRE(test::outcomes(at.store->write(std::array{erasure}, now)) == "s");
    CHECK(at.list() == rest);
  }
}

TEST_CASE("dead messages are found by their handles, or by name and receiver") {
  Outboxes at(GENERATE(from_range(test::engines())));
  Message a = at.message("k 1", "a"), b = at.message("k 1", "b"), run = at.message("k 1", "c"),
          foreign = at.message("l", "x");
  a.name = b.name = foreign.name = "the rent";
  b.receiver = "r 2";
  run.name = "hourly";
  run.every = 1h;
  for (const Message& each : {a, b, run}) at.send_dead("k 1", each);
  at.send_dead("l", foreign);
  for (const auto& [choice, expected] : std::vector<std::pair<messages::MessageChoice, std::string>>{
           {{"the rent"}, "ab"},
           {{"the rent", {}, "r 2"}, "b"},
           {{"the rent", {foreign.id}}, "ab"},  // a name may look like an id
           {{"hourly"}, "c"},
           {{"-", {a.id, foreign.id, b.id}}, "ab"},
           {{"-", {a.id, b.id}, "r"}, "a"},
           {{"-", {run.without_schedule().handle()}}, "c"},
           {{"-", {run.id}}, ""},  // that names the schedule
       }) {
    CAPTURE(choice.name, choice.handles.size(), choice.receiver);
    const auto found = messages::find_dead(*at.store, "k 1", choice);
    if (!found) FAIL(found.error().text);
    std::string text;
    for (const auto& each : found->messages) text += each->target;
    std::ranges::sort(text);
    CHECK(text == expected);
    CHECK(found->since == at.rows["k 1"].version);
  }
}

TEST_CASE("the store counts the messages that are due, failing and dead") {
  Outboxes at(GENERATE(from_range(test::engines())));
  using Figures = std::vector<std::int64_t>;
  const auto count = [&at](WallTime time) {
    const auto counts = messages::count_messages(*at.store, ring::all_slices, time);
    if (!counts) FAIL(counts.error().text);
    return Figures{counts->due, counts->failing, counts->dead, counts->oldest_due / 1s};
  };
  CHECK(count(now) == Figures{0, 0, 0, 0});
  at.send("k", "a", now - 7s);
  at.send("k", "b");
  at.send("l", "c", now - 1s);
  at.change("l", {{.message = failing_until(at.message("l", "d"), now + 1s)}});
  for (const char* key : {"k", "m"}) at.send_dead(key, at.message(key, "e"));
  CHECK(count(now - 8s) == Figures{0, 1, 2, 0});
  CHECK(count(now) == Figures{3, 1, 2, 7});
  CHECK(count(now + 1s) == Figures{4, 1, 2, 8});
}

TEST_CASE("the paused paths are a set that all members see") {
  Outboxes at(GENERATE(from_range(test::engines())));
  const auto other = test::open_store(at.place.where());
  for (const auto& [pattern, is_paused, expected] :
       std::vector<std::tuple<std::string, bool, std::vector<std::string>>>{
           {"/a", false, {}},
           {"/a%20*", true, {"/a%20*"}},
           {"/a", true, {"/a%20*", "/a"}},
           {"/a", true, {"/a%20*", "/a"}},
           {"/b/a", true, {"/a%20*", "/a", "/b/a"}},
           {"/a", false, {"/a%20*", "/b/a"}},
           {"/a%20*", false, {"/b/a"}},
       }) {
    if (const auto done = messages::set_paused(*at.store, pattern, is_paused); !done) FAIL(done.error().text);
    CHECK(messages::paused_paths(*other)->patterns == expected);
  }
}

TEST_CASE("the messages of all servers are summed, and each warning lasts as long as its cause") {
  obs::StateMetrics metrics;
  keys::KeyService service({}, metrics, 1, 1);
  messages::Node node(service, metrics, config::Config());
  std::string warnings;
  keys::StoreHealth health(metrics, [&warnings](const keys::StoreHealth::Report& report) {
    warnings.clear();
    for (const auto& [code, sentence] : report.warnings) warnings += code + " ";
  });
  for (const keys::Role role : keys::roles) health.works(0, role, "id");

  const auto poll = [&](keys::ServerId server, const messages::MessageCounts& counts) {
    Outboxes at("file");
    for (int i = 0; i < counts.due; ++i) at.send("k", "/", now - counts.oldest_due);
    for (int i = 0; i < counts.failing; ++i)
      at.change("k", {{.message = failing_until(at.message("k", "/"), now + 1s)}});
    for (int i = 0; i < counts.dead; ++i) at.send_dead("k", at.message("k", "/"));
    REQUIRE(service.store_polls()
                .front()
                ->poll(at.store.get(), server, ring::all_slices, now, health)
                .has_value());
  };
  const Outboxes coordinator("file");
  const auto set_paused = [&](bool is_paused) {
    REQUIRE(messages::set_paused(*coordinator.store, "/a", is_paused).has_value());
    REQUIRE(node.reload_paused_paths(*coordinator.store, health).has_value());
  };

  poll(1, {.due = 1, .failing = 2, .oldest_due = 299s});
  CHECK(warnings == "");
  poll(3, {.due = 10, .failing = 20, .dead = 3, .oldest_due = 300s});
  set_paused(true);
  health.failed(0, keys::Role::reader, {"gone"});
  CHECK(warnings == "messages_dead messages_late messages_paused ");
  CHECK((metrics.messages_due.value() == 11 && metrics.messages_failing.value() == 22));
  CHECK((metrics.messages_dead.value() == 3 && metrics.oldest_due.value() == 300));
  CHECK(metrics.paused_paths.value() == 1);
  poll(3, {});
  set_paused(false);
  CHECK(warnings == "");
}

TEST_CASE("a store gets the tables and indexes of messages, and is refused if it has lost a table") {
  const test::SchemaChecks schema(
      {&messages::tables()},
      {"ringside_state_next", "ringside_state_sends", "ringside_messages", "ringside_messages_id",
       "ringside_messages_failing", "ringside_messages_repeating", "ringside_messages_valid",
       "ringside_messages_list", "ringside_messages_sequence", "ringside_spill_lists"});
  schema.check_empty_and_complete();
  schema.check_interrupted();
  schema.check_refused_without("ringside_messages");
  schema.check_refused_without("ringside_spill_lists");
}

}  // namespace ringside::tables_test

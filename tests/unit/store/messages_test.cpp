// Messages and receipts in both engines.
#include "daemon/base/limits.hpp"
#include "tests/unit/store/place.hpp"

namespace ringside::store_messages_test {
namespace {

using namespace std::chrono_literals;
using keys::Message;
using keys::MessageChange;

constexpr WallTime now = test::store_now;

auto fields_of(const Message& m) {
  return std::tie(m.id, m.receiver, m.name, m.target, *m.body, m.trace, m.has_sender, m.keeps_order, m.every,
                  m.due, m.failures, m.failing_since, m.cause, m.number);
}

std::string targets(const keys::OutboxPtr& outbox) {
  std::string text;
  for (const auto& message : keys::messages_of(outbox)) text += message->target;
  return text;
}

// A store, and the rows as their owner has them in memory. The rows have no values.
struct Outboxes {
  explicit Outboxes(const std::string& engine) : place(engine), store(test::open_store(place.where())) {}

  Message message(const std::string& key, const std::string& target, WallTime due = now) {
    return {.id = keys::message_id(now, key, rng),
            .receiver = "r",
            .target = target,
            .body = keys::Value::make(""),
            .due = due};
  }
  keys::Write write_of(const std::string& key, const std::vector<MessageChange>& changes) {
    const auto& [name, row] = *rows.try_emplace(key).first;
    return {.key = name,
            .row = {.version = row.version.next(rng),
                    .value = nullptr,
                    .expires = now,
                    .outbox = keys::Outbox::with(row.outbox, changes, now)},
            .was = row.version,
            .had = row.outbox};
  }
  void change(const std::string& key, const std::vector<MessageChange>& changes) {
    const keys::Write write = write_of(key, changes);
    REQUIRE(test::outcomes(store->write(std::array{write}, now)) == "s");
    rows[key] = write.row;
  }
  Message send(const std::string& key, const std::string& target, WallTime due = now) {
    const Message sent = message(key, target, due);
    change(key, {{.message = sent}});
    return sent;
  }
  keys::Row read(std::string_view key) { return store->read(std::array{key})->front(); }
  // The targets of a page of all messages.
  std::string list(std::string_view key = {}, std::int64_t number = 0, bool only_failing = false,
                   int most = 99) {
    std::string text;
    const auto page = store->list_messages(key, number, only_failing, most);
    REQUIRE(page.has_value());
    for (const auto& each : *page) text += each.message->target;
    return text;
  }
  keys::StoredResponsePtr response(keys::RepeatId id, WallTime time, bool is_receipt = true) {
    return store->answers(std::array{keys::WantedResponse{id, "r", is_receipt}}, time)->front();
  }
  void sweep(WallTime time) { REQUIRE(store->maintain(time, keys::all_slices).has_value()); }

  const test::StorePlace place;
  const std::unique_ptr<store::Store> store;
  std::map<std::string, keys::Row> rows;
  Rng rng{1};
};

}  // namespace

TEST_CASE("messages are read and loaded with their rows, in order and with all their fields") {
  Outboxes at(GENERATE(from_range(test::engines())));
  const std::string odd("a %\n\0\xff", 6);
  const Message full{.id = keys::message_id(now, odd, at.rng),
                     .receiver = "r" + odd,
                     .name = "n" + odd,
                     .target = "/path?a=%20",
                     .body = keys::Value::make("\n" + odd + std::string(5000, 'x'), "text/plain; a=b"),
                     .trace = "span",
                     .has_sender = true,
                     .keeps_order = true,
                     .every = 5s,
                     .due = now + 1s,
                     .failures = 3,
                     .failing_since = now - 1s,
                     .cause = "c" + odd};
  at.change(odd, {{.message = full}, {.message = at.message(odd, "/")}});
  at.send("other", "o");
  const std::array<std::string_view, 3> names{"other", "none", odd};
  const auto read = at.store->read(names);
  const auto loaded = at.store->load(names);
  REQUIRE((read && loaded));
  for (std::size_t i = 0; i < names.size(); ++i)
    for (const keys::OutboxPtr& found : {(*read)[i].outbox, (*loaded)[i].row.outbox}) {
      CAPTURE(i);
      CHECK(std::ranges::equal(keys::messages_of(found),
                               keys::messages_of(at.rows[std::string(names[i])].outbox),
                               [](const auto& a, const auto& b) { return fields_of(*a) == fields_of(*b); }));
    }
}

TEST_CASE("a write stores only the difference of an outbox") {
  Outboxes at(GENERATE(from_range(test::engines())));
  const Message a = at.send("k", "a"), b = at.send("k", "b");
  at.send("k", "c");
  at.place.run("UPDATE ringside_messages SET cause = 'untouched'");
  at.change("k", {{a.id, a.failed("no", false, now)}, {b.id}, {.message = at.message("k", "d")}});
  const keys::OutboxPtr outbox = at.read("k").outbox;
  REQUIRE(targets(outbox) == "acd");
  CHECK(outbox->messages[0]->cause == "no");
  CHECK(outbox->messages[1]->cause == "untouched");

  std::vector<MessageChange> removals;
  for (const auto& message : outbox->messages) removals.push_back({message->id});
  at.change("k", removals);
  CHECK(at.read("k").outbox == nullptr);
  CHECK(at.list() == "");
}

TEST_CASE("a refused write changes no message, and returns the outbox that the store has") {
  Outboxes at(GENERATE(from_range(test::engines())));
  const Message a = at.send("k", "a");
  const std::array writes{at.write_of("k", {{a.id}, {.message = at.message("k", "x")}}),
                          at.write_of("l", {{.message = at.message("l", "c")}})};
  at.send("k", "b");
  const auto written = at.store->write(writes, now);
  REQUIRE(test::outcomes(written) == "vs");
  CHECK(targets(written->front().now.outbox) == "ab");
  CHECK(at.list() == "abc");
}

TEST_CASE("the pages of a scan have the next message of each key in its slices and times once") {
  Outboxes at(GENERATE(from_range(test::engines())));
  keys::AlarmScan scan{.slices = keys::all_slices, .from = now, .until = now + 3ms, .of_messages = true};
  std::vector<keys::Alarm> expected, found;
  for (int i = 10; i < 30; ++i) {
    const std::string key = "a b" + std::to_string(i);
    const WallTime due = now + Millis(i % 5 - 1);
    at.change(key, {{.message = at.message(key, "/", due + 1ms)}, {.message = at.message(key, "/", due)}});
    if (i % 4 == 0)
      scan.slices.reset(static_cast<std::size_t>(keys::slice_of(key)));
    else if (due >= scan.from && due < scan.until)
      expected.push_back({key, due});
  }
  at.send("dead", "/", {});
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
  scan.of_messages = false;
  CHECK(at.store->scan_alarms(scan, 100)->alarms == std::vector<keys::Alarm>{{"alarm", now}});
}

TEST_CASE("messages are listed by key and number, in pages") {
  Outboxes at(GENERATE(from_range(test::engines())));
  const Message c = at.send("l", "c");
  at.send("l", "d");
  at.send("k", "a");
  const Message b = at.send("k", "b");
  at.change("k", {{b.id, b.failed("no", false, now)}});
  at.change("l", {{c.id, c.failed("no", true, now)}});
  const auto& of_k = at.rows["k"].outbox->messages;
  CHECK(at.list() == "abcd");
  CHECK(at.list("", 0, false, 3) == "abc");
  CHECK(at.list("k", of_k[0]->number) == "bcd");
  CHECK(at.list("k", of_k[1]->number) == "cd");
  CHECK(at.list("", 0, true) == "bc");
  CHECK(at.list("k", of_k[1]->number, true) == "c");
  CHECK(at.store->list_messages("l", 0, false, 1)->at(0).key == "l");
}

TEST_CASE("a row without a value is listed and is not swept while it has a message, even a dead one") {
  Outboxes at(GENERATE(from_range(test::engines())));
  const Message a = at.send("k", "a", GENERATE(true, false) ? now : WallTime{});
  at.sweep(now + 25h);
  CHECK(targets(at.read("k").outbox) == "a");
  CHECK(at.store->list("", "", 10, now)->items.size() == 1);
  at.change("k", {{a.id}});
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

}  // namespace ringside::store_messages_test

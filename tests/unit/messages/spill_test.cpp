// Outboxes that spill messages to the store, in both engines. The test plays the scheduler.
#include <deque>
#include <map>

#include "daemon/enqueue/waiting.hpp"
#include "daemon/messages/tables.hpp"
#include "tests/unit/messages/failed_message.hpp"
#include "tests/unit/store/place.hpp"

namespace ringside::spill_test {
namespace {

using namespace std::chrono_literals;
using namespace messages;

// One key's outbox, as its owner has it in memory and in the store.
struct Sender {
  explicit Sender(const std::string& engine) : place(engine), store(test::open_store(place.where())) {}

  OutboxPtr outbox() const { return outbox_of(row.parts); }
  Message message(std::string receiver, std::string queue = "q", std::optional<Millis> delay = {}) {
    return {.id = keys::delivery_id(now, "k", rng),
            .receiver = std::move(receiver),
            .target = "/",
            .queue = std::move(queue),
            .body = keys::Value::make(""),
            .keeps_order = !delay,
            .due = now + delay.value_or(0ms)};
  }
  void change(const std::vector<MessageChange>& changes) {
    row.version = row.version.next(rng);
    row.parts.set(Outbox::with(outbox(), changes, now, row.version));
  }
  void send(std::size_t count, const std::function<Message(std::size_t)>& make) {
    std::vector<MessageChange> changes;
    for (std::size_t i = 0; i < count; ++i) changes.push_back({.message = make(i)});
    change(changes);
  }
  void erase() {
    flush();
    row.version = row.version.next(rng);
    row.parts = {};
    const keys::Write write{
        .key = "k", .row = row, .was = stored.version, .erases = true, .had = stored.parts};
    REQUIRE(test::outcomes(store->write(std::array{write}, now)) == "s");
    stored = row;
  }
  void flush() {
    if (row.version == stored.version) return;
    const keys::Write write{.key = "k", .row = row, .was = stored.version, .had = stored.parts};
    REQUIRE(test::outcomes(store->write(std::array{write}, now)) == "s");
    row.parts = row.parts.trimmed(row.parts, row.version);
    stored = row;
  }
  void reload() {
    flush();
    row = stored = store->read(std::array{std::string_view("k")})->front();
  }
  std::optional<WantedPage> wanted_page() const {
    const auto next = outbox() ? outbox()->next_refill(paused, now) : Outbox::NextRefill();
    return next.at > now ? std::nullopt : std::optional(next.page);
  }
  Refill read_page(const WantedPage& wanted) {
    const auto page = read_spilled(*store, "k", wanted);
    INFO((page ? "" : page.error().text));
    REQUIRE(bool(page));
    return *page;
  }
  bool apply(const Refill& refill) {
    if (!is_current(outbox(), refill)) return false;
    row.version = row.version.next(rng);
    row.parts.set(Outbox::refilled(outbox(), refill, now, row.version));
    return true;
  }
  void refill_all() {
    for (int pages = 0;; ++pages) {
      REQUIRE(pages < 1000);
      flush();
      const auto wanted = wanted_page();
      if (!wanted) return;
      REQUIRE(apply(read_page(*wanted)));
    }
  }
  void remove(const std::vector<MessagePtr>& delivered) {
    std::vector<MessageChange> changes;
    for (const MessagePtr& each : delivered) changes.push_back({each->id});
    change(changes);
  }
  void fail(const std::vector<MessagePtr>& failed) {
    std::vector<MessageChange> changes;
    for (const MessagePtr& each : failed) changes.push_back({each->id, test::failing_until(*each, now + 1h)});
    change(changes);
  }
  std::vector<MessagePtr> ready(std::string_view queue = {}) const {
    std::vector<MessagePtr> found;
    for_each_ready(outbox(), [&](const MessagePtr& each) {
      if (each->due <= now && (queue.empty() || each->queue == queue)) found.push_back(each);
    });
    return found;
  }
  std::int64_t rows_in(const std::string& table) {
    std::int64_t count = -1;
    const auto done = store->select("SELECT count(*) FROM " + table, {},
                                    [&](const store::ResultRow& found) { count = found.number(0); });
    REQUIRE(bool(done));
    return count;
  }

  test::StorePlace place;
  std::unique_ptr<store::Store> store;
  Rng rng{1};
  WallTime now = test::store_now;
  keys::Row row, stored;
  PausedPaths paused;
};

std::string numbered(std::size_t number) {
  return "r" + std::to_string(number);
}

}  // namespace

TEST_CASE("random sends, cancels and refills deliver each message once, in order and on time") {
  Sender at(GENERATE(from_range(test::engines())));
  at.rng = Rng(GENERATE(1u, 2u, 3u, 4u, 5u));
  Rng& rng = at.rng;
  std::map<keys::RepeatId, Message> waiting;
  std::map<std::string, std::deque<keys::RepeatId>> order;  // by receiver
  const auto forget = [&](keys::RepeatId id) {
    REQUIRE(waiting.contains(id));
    std::erase(order[waiting.at(id).receiver], id);
    waiting.erase(id);
  };
  const auto deliver = [&](std::size_t most) {
    auto ready = at.ready();
    for (; most > 0 && !ready.empty(); --most) {
      const MessagePtr message = ready[rng.below(ready.size())];
      if (message->keeps_order) REQUIRE(order[message->receiver].front() == message->id);
      forget(message->id);
      at.change({{message->id}});
      ready = at.ready();
    }
  };
  const auto send = [&] {
    const std::uint64_t shape = rng.below(4), receivers = shape == 0 ? 2 : 600;
    const std::string queue = "q" + std::to_string(rng.below(3));
    at.send(1 + rng.below(400), [&](std::size_t) {
      Message made = at.message(numbered(rng.below(receivers)), queue,
                                shape == 3 ? std::optional(Millis(rng.below(20'000))) : std::nullopt);
      if (rng.chance(1, 50)) made.name = to_string(made.id);
      if (made.keeps_order) order[made.receiver].push_back(made.id);
      return waiting[made.id] = made;
    });
  };
  const auto cancel = [&] {
    const keys::RepeatId id = std::next(waiting.begin(), static_cast<long>(rng.below(waiting.size())))->first;
    at.flush();
    REQUIRE(at.apply(*find_spilled(*at.store, "k", {"-", {id}})));
    REQUIRE(find_message(at.outbox(), id));
    if (rng.chance(1, 2)) return;  // as if the turn had failed
    at.change({{id}});
    forget(id);
  };

  // Other changes happen between the three steps of a refill.
  std::optional<WantedPage> wanted;
  std::optional<Refill> page;
  const auto continue_refill = [&] {
    if (page)
      at.apply(*std::exchange(page, std::nullopt));
    else if (wanted)
      page = at.read_page(*std::exchange(wanted, std::nullopt));
    else
      wanted = at.wanted_page();
  };
  for (int step = 0; step < 300; ++step) {
    switch (rng.below(16)) {
      case 0: send(); break;
      case 1: at.now += Millis(rng.below(1500)); break;
      case 2: at.reload(); break;
      case 3:
        if (!waiting.empty()) cancel();
        break;
      case 4:
      case 5: at.flush(); break;
      case 6:
      case 7: deliver(60); break;
      case 8: at.paused.patterns = {"queue:q" + std::to_string(rng.below(4))}; break;
      default: continue_refill();
    }
    REQUIRE((at.outbox() ? at.outbox()->undelivered() : 0) == std::ssize(waiting));
  }
  at.paused = {};
  at.flush();
  CHECK(at.rows_in("ringside_messages") == std::ssize(waiting));
  for (int rounds = 0; !waiting.empty(); ++rounds) {
    REQUIRE(rounds < 500);
    at.refill_all();
    if (!at.ready().empty()) {
      deliver(200);
      continue;
    }
    for (const auto& [id, each] : waiting) REQUIRE((!each.keeps_order && each.due >= next_due(at.outbox())));
    REQUIRE(next_due(at.outbox()) > at.now);
    at.now += 1s;
  }
  at.flush();
  CHECK((at.outbox() == nullptr && at.rows_in("ringside_messages") == 0 &&
         at.rows_in("ringside_spill_lists") == 0));
}

TEST_CASE("a long outbox keeps only its head in memory, and counts the rest") {
  Sender at(GENERATE(from_range(test::engines())));
  const int shape = GENERATE(0, 1, 2);
  at.send(3000, [&](std::size_t i) {
    return shape == 2 ? at.message("r", "q", i < 1000 ? 0ms : 1h) : at.message(numbered(shape == 0 ? 0 : i));
  });
  at.reload();
  const std::array resident{limits::resident_per_receiver, limits::resident_per_queue,
                            limits::resident_delayed};
  CHECK(at.outbox()->messages.size() == resident.at(static_cast<std::size_t>(shape)));
  CHECK(at.outbox()->undelivered() == 3000);
  const auto counts = count_messages(*at.store, ring::all_slices, at.now);
  INFO((counts ? "" : counts.error().text));
  REQUIRE(bool(counts));
  CHECK(counts->due == (shape == 2 ? 1000 : 3000));
}

TEST_CASE("a spilled backlog hides neither another queue nor another receiver") {
  Sender at(GENERATE(from_range(test::engines())));
  at.send(1000, [&](std::size_t) { return at.message("hung", "export"); });
  at.send(1, [&](std::size_t) { return at.message("healthy", "export"); });
  CHECK(at.ready().size() == 2);

  at.send(3000, [&](std::size_t i) { return at.message(numbered(i), "export"); });
  at.send(2, [&](std::size_t i) { return at.message(i == 0 ? numbered(2999) : "new", "sign-in"); });
  at.refill_all();
  REQUIRE(at.ready("sign-in").size() == 1);  // the other has to wait for its receiver's export
  CHECK(at.ready("sign-in").front()->receiver == "new");
}

TEST_CASE("a new message doesn't pass its receiver's spilled ones, however late their refill is") {
  Sender at("file");
  at.send(limits::resident_per_receiver + 1, [&](std::size_t) { return at.message("r"); });
  at.remove(at.outbox()->messages);
  at.send(1, [&](std::size_t) { return at.message("r"); });
  CHECK(at.ready().empty());
}

TEST_CASE("a delayed message that spills just before a refill's query is not skipped") {
  Sender at(GENERATE(from_range(test::engines())));
  at.send(limits::resident_delayed + 1, [&](std::size_t) { return at.message("r", "q", 1h); });
  at.send(1, [&](std::size_t) { return at.message("r", "q", 500ms); });
  at.flush();
  const WantedPage wanted = at.wanted_page().value();
  at.send(1, [&](std::size_t) { return at.message("sooner", "q", 0ms); });
  at.flush();
  REQUIRE(at.apply(at.read_page(wanted)));
  at.refill_all();
  REQUIRE(at.ready().size() == 1);
  CHECK(at.ready().front()->receiver == "sooner");
}

TEST_CASE("a message that spills just before a refill's query doesn't pass one in a new list") {
  Sender at(GENERATE(from_range(test::engines())));
  at.send(limits::resident_per_queue + 1, [&](std::size_t i) { return at.message(numbered(i), "wide"); });
  at.remove(at.ready());
  at.flush();
  const WantedPage wanted = at.wanted_page().value();
  at.send(2, [&](std::size_t i) { return at.message("both", i == 0 ? "other" : "wide"); });
  at.flush();
  REQUIRE(at.apply(at.read_page(wanted)));
  CHECK(at.ready("wide").size() == 1);
  at.refill_all();
  CHECK(at.ready("wide").size() == 1);
  CHECK(at.ready("other").size() == 1);
}

TEST_CASE("messages that wait for a paused queue don't hide the rest of their own queue") {
  Sender at(GENERATE(from_range(test::engines())));
  const std::size_t blocked = 3 * limits::resident_per_queue;
  const std::string last = numbered(limits::resident_per_queue);
  at.paused.patterns = {"queue:export"};
  at.send(limits::resident_per_queue + 1, [&](std::size_t i) { return at.message(numbered(i), "export"); });
  at.send(blocked, [&](std::size_t) { return at.message(last, "mail"); });
  at.send(1, [&](std::size_t) { return at.message("behind", "mail"); });
  at.refill_all();
  REQUIRE(at.ready("mail").size() == 1);
  at.remove(at.ready("mail"));
  at.reload();
  CHECK_FALSE(at.wanted_page());

  // Neither a new message nor the traffic of a third queue has the blocked ones read again.
  at.send(1, [&](std::size_t) { return at.message("third", "sign-in"); });
  at.refill_all();
  at.send(2, [&](std::size_t i) { return at.message(i == 0 ? last : "free", "mail"); });
  at.flush();
  const Refill page = at.read_page(at.wanted_page().value());
  CHECK(page.messages.size() == 2);
  REQUIRE(at.apply(page));
  REQUIRE(at.ready("mail").size() == 1);
  CHECK(at.ready("mail").front()->receiver == "free");

  at.paused = {};
  std::vector<std::int64_t> numbers;  // of the messages to `last`
  for (auto ready = at.ready(); !ready.empty(); ready = at.ready()) {
    for (const MessagePtr& each : ready)
      if (each->receiver == last) numbers.push_back(each->number);
    at.remove(ready);
    if (at.wanted_page()) at.refill_all();
  }
  CHECK(numbers.size() == blocked + 2);
  CHECK(std::ranges::is_sorted(numbers));
}

TEST_CASE("a named message only waits for the spilled ones to its own receiver") {
  Sender at(GENERATE(from_range(test::engines())));
  const std::array<std::string, 4> receivers{numbered(limits::resident_per_queue), "free", "second",
                                             "second"};
  at.paused.patterns = {"queue:export"};
  at.send(limits::resident_per_queue + 1, [&](std::size_t i) { return at.message(numbered(i), "export"); });
  at.send(receivers.size(), [&](std::size_t i) {
    Message made = at.message(receivers.at(i), "mail");
    if (i != 2) made.name = "n";
    return made;
  });
  const auto deliver_mail = [&] {
    at.refill_all();
    at.reload();
    std::string text;
    for (const MessagePtr& each : at.ready("mail")) text += each->receiver + ":" + each->name + " ";
    at.remove(at.ready("mail"));
    return text;
  };
  CHECK(deliver_mail() == "free:n second: ");
  CHECK(deliver_mail() == "second:n ");
  CHECK(deliver_mail().empty());
  at.paused = {};
  for (int page = 0; page < 2; ++page) {
    at.refill_all();
    at.remove(at.ready("export"));
  }
  CHECK(deliver_mail() == receivers[0] + ":n ");
}

TEST_CASE("failing messages don't stop the refills of their queue until they fill the outbox's memory") {
  Sender at("file");
  at.send(3000, [&](std::size_t i) { return at.message(numbered(i)); });
  for (; !at.ready().empty(); at.refill_all()) at.fail(at.ready());
  CHECK(at.outbox()->messages.size() >= limits::outbox_messages);
  CHECK(at.outbox()->messages.size() <= limits::outbox_messages + limits::refill_min);
  at.send(1, [&](std::size_t) { return at.message("new", "sign-in"); });
  at.refill_all();
  CHECK(at.ready("sign-in").size() == 1);
}

TEST_CASE("a paused or failing fan-out leaves its key cacheable, and other queues their pages") {
  Sender at("file");
  const bool is_paused = GENERATE(false, true);
  const std::size_t body_bytes = GENERATE(0u, 8000u);
  if (is_paused) at.paused.patterns = {"/stuck"};
  at.send(3000, [&](std::size_t i) {
    Message message = at.message(numbered(i), "other");
    message.target = "/stuck";
    message.body = keys::Value::make(std::string(body_bytes, 'x'));
    return message;
  });
  for (at.refill_all(); !is_paused && !at.ready().empty(); at.refill_all()) at.fail(at.ready());
  CHECK(at.outbox()->cached_bytes() < 3 << 20);

  at.send(320, [&](std::size_t) { return at.message("healthy"); });
  int rounds = 0;
  for (at.refill_all(); !at.ready("q").empty(); at.refill_all(), ++rounds)
    while (!at.ready("q").empty()) at.remove(at.ready("q"));
  CHECK(at.outbox()->undelivered() == 3000);
  CHECK(rounds <= 25);
}

TEST_CASE("one failing message doesn't stop its queue when another queue has filled the outbox's memory") {
  Sender at("file");
  at.send(3000, [&](std::size_t i) { return at.message(numbered(i), "other"); });
  for (at.refill_all(); !at.ready().empty(); at.refill_all()) at.fail(at.ready());
  at.send(100, [&](std::size_t i) { return at.message("healthy" + numbered(i)); });
  at.refill_all();
  REQUIRE(at.outbox()->is_full());

  at.fail({at.ready("q").front()});
  std::size_t delivered = 0;
  for (auto ready = at.ready("q"); !ready.empty(); ready = at.ready("q")) {
    delivered += ready.size();
    at.remove(ready);
    at.refill_all();
  }
  CHECK(delivered == 99);
}

TEST_CASE("large messages and many queues keep an outbox's memory bounded") {
  Sender at("file");
  const keys::ValuePtr large = keys::Value::make(std::string(limits::message_bytes, 'x'));
  at.send(40, [&](std::size_t) {
    Message made = at.message("r");
    made.body = large;
    return made;
  });
  at.refill_all();
  CHECK(at.outbox()->cached_bytes() < 2 * limits::resident_bytes);
  at.send(5000, [&](std::size_t i) { return at.message(numbered(i), "tenant" + std::to_string(i)); });
  CHECK(at.outbox()->lists.size() <= limits::spilled_queues + 2);
}

TEST_CASE("cancelling a spilled message outdates neither a page nor another lookup") {
  Sender at("file");
  const int shape = GENERATE(0, 1, 2);
  std::vector<keys::RepeatId> ids;
  at.send(600, [&](std::size_t i) {
    const Message made = shape == 2 ? at.message("r", "q", 0ms) : at.message(numbered(shape == 0 ? 0 : i));
    ids.push_back(made.id);
    return made;
  });
  const std::size_t first = at.outbox()->messages.size();
  at.remove(at.outbox()->messages);
  at.flush();
  const Refill page = at.read_page(at.wanted_page().value());
  const std::array chosen{ids[first], ids[first], ids[first + 5], ids.back()};
  std::vector<Refill> lookups;
  for (const keys::RepeatId id : chosen) lookups.push_back(*find_spilled(*at.store, "k", {"-", {id}}));
  for (std::size_t i = 0; i < chosen.size(); ++i) {
    REQUIRE(at.apply(lookups[i]));
    at.change({{chosen[i]}});
  }
  REQUIRE(at.apply(page));
  for (const keys::RepeatId id : chosen) CHECK_FALSE(find_message(at.outbox(), id));
  CHECK(find_message(at.outbox(), ids[first + 1]));
  at.flush();
  CHECK(at.outbox()->undelivered() == static_cast<std::int64_t>(600 - first - 3));
  CHECK(at.rows_in("ringside_messages") == at.outbox()->undelivered());
}

TEST_CASE("a turn can cancel a message that it has just spilled") {
  Sender at("file");
  at.send(limits::resident_per_receiver, [&](std::size_t) { return at.message("r"); });
  const Message last = at.message("r");
  const std::vector<MessageChange> changes{{.message = last}, {last.id}};
  const OutboxPtr preview = Outbox::with(at.outbox(), std::span(changes).first(1), at.now);
  REQUIRE(spilled_in_turn(preview).size() == 1);
  CHECK(can_remove_all(preview, std::span(changes).last(1)));
  at.change(changes);
  at.flush();
  CHECK((at.outbox()->lists.empty() && at.rows_in("ringside_messages") == limits::resident_per_receiver));
}

TEST_CASE("an erasure leaves spilled messages to a purge, and nothing sees them in the meantime") {
  Sender at(GENERATE(from_range(test::engines())));
  const auto send_backlogs = [&](std::size_t count) {
    at.send(count, [&](std::size_t i) { return at.message(numbered(i), "wide"); });
    at.send(count, [&](std::size_t i) { return at.message(numbered(i), "second"); });
    at.send(count, [&](std::size_t) { return at.message("r", "delayed", 0ms); });
  };
  at.now += 1s;
  send_backlogs(1000);
  const Message last = at.message("r", "delayed", 0ms);
  at.change({{.message = last}});
  at.erase();
  const std::int64_t leftovers = at.rows_in("ringside_messages");
  CHECK(leftovers > 2000);
  CHECK(list_messages(*at.store, {}, 100)->items.empty());
  CHECK(count_queues(*at.store, {"", "", 10}, at.now)->empty());
  CHECK(find_spilled(*at.store, "k", {"-", {last.id}})->messages.empty());
  CHECK(*tables().has_rows_to_purge(*at.store, "k"));
  CHECK(at.store->list("", "", 10, WallTime())->items.size() ==
        1);  // so that an erasure by prefix can be repeated

  at.now += GENERATE(-1s, 1s);
  send_backlogs(300);
  at.reload();
  CHECK(at.outbox()->undelivered() == 900);
  CHECK(count_messages(*at.store, ring::all_slices, at.now)->due == 900);
  CHECK_FALSE(*tables().purge(*at.store, "k"));
  CHECK(at.rows_in("ringside_messages") == leftovers + 900 - limits::purged_messages);
  std::size_t delivered = 0;
  for (at.refill_all(); !at.ready().empty(); at.refill_all()) {
    delivered += at.ready().size();
    at.remove(at.ready());
  }
  CHECK(delivered == 900);
  for (int steps = 0; !*tables().purge(*at.store, "k"); ++steps) REQUIRE(steps < 5);
  CHECK_FALSE(*tables().has_rows_to_purge(*at.store, "k"));
  CHECK((at.rows_in("ringside_messages") == 0 && at.rows_in("ringside_spill_lists") == 0));
}

TEST_CASE("a copy leaves out erased messages, and the periodic cleanup purges them") {
  const std::string engine = GENERATE(from_range(test::engines()));
  Sender at(engine), copy(engine);
  at.send(2500, [&](std::size_t) { return at.message("r"); });
  at.erase();
  at.now += 1s;
  at.send(200, [&](std::size_t) { return at.message("r"); });
  at.flush();
  copy.store.reset();
  REQUIRE(bool(store::copy(test::store_options(at.place.where()), test::store_options(copy.place.where()),
                           false, {})));
  copy.store = test::open_store(copy.place.where());
  CHECK(at.rows_in("ringside_messages") > 2000);
  for (int step = 0; step < 10; ++step) REQUIRE(bool(at.store->maintain(at.now, ring::all_slices)));
  for (Sender* each : {&at, &copy})
    CHECK((each->rows_in("ringside_messages") == 200 && each->rows_in("ringside_spill_lists") == 1));
}

TEST_CASE("messages to one receiver that alternate between queues are refilled by the page") {
  Sender at(GENERATE(from_range(test::engines())));
  at.send(limits::resident_per_queue + 1, [&](std::size_t i) { return at.message(numbered(i), "wide"); });
  const std::string queues = GENERATE("ab", "abb", "aabbbb", "abbbbbbb", "abc");
  CAPTURE(queues);
  at.send(1000, [&](std::size_t i) { return at.message("account", queues.substr(i % queues.size(), 1)); });
  std::vector<std::int64_t> numbers;
  for (int refills = 0; at.outbox(); ++refills) {
    REQUIRE(refills < 30);
    for (auto ready = at.ready(); !ready.empty(); ready = at.ready()) {
      for (const MessagePtr& each : ready)
        if (each->receiver == "account") numbers.push_back(each->number);
      at.remove(ready);
    }
    at.flush();
    if (const auto wanted = at.wanted_page()) REQUIRE(at.apply(at.read_page(*wanted)));
  }
  CHECK(numbers.size() == 1000);
  CHECK(std::ranges::is_sorted(numbers));
}

TEST_CASE("a page ends once it is large enough, or at the first message that isn't due soon") {
  Sender at(GENERATE(from_range(test::engines())));
  const bool is_large = GENERATE(false, true);
  at.send(limits::resident_delayed + 500, [&](std::size_t) { return at.message("r", "q", 1h); });
  at.send(10, [&](std::size_t) {
    Message made = at.message("r", "q", 0ms);
    if (is_large) made.body = keys::Value::make(std::string(limits::message_bytes, 'x'));
    return made;
  });
  at.flush();
  const Refill page = at.read_page(at.wanted_page().value());
  CHECK(page.messages.size() == (is_large ? limits::resident_bytes / limits::message_bytes : 10));
  CHECK(page.next);
}

TEST_CASE("a listing has each message once, even if a refill happens between its pages") {
  Sender at(GENERATE(from_range(test::engines())));
  at.send(400, [&](std::size_t i) { return at.message(i < 300 ? "long" : numbered(i)); });
  at.flush();
  MessageScan scan{.key = GENERATE("", "k")};
  std::vector<std::int64_t> numbers;
  for (;;) {
    const auto page = list_messages(*at.store, scan, 150);
    REQUIRE(bool(page));
    for (const KeyedMessage& each : page->items) numbers.push_back(each.message->number);
    if (!page->last) break;
    std::tie(scan.after, scan.after_number) = std::tie(page->last->key, page->last->message->number);
    if (numbers.size() > 150) continue;
    at.remove({at.outbox()->messages.begin(), at.outbox()->messages.begin() + 100});
    at.refill_all();
  }
  CHECK(numbers.size() == 400);
  CHECK(std::ranges::adjacent_find(numbers, std::greater_equal()) == numbers.end());
}

TEST_CASE("one overdue message in a delayed list doesn't keep due SQL jobs out of a full outbox") {
  Sender at("file");
  at.send(1000, [&](std::size_t) { return at.message("r", "q", 1h); });
  at.send(1, [&](std::size_t) { return at.message("r", "q", 0ms); });
  CHECK(enqueue::Openings("k", at.outbox(), at.now).due_by.has_value());
  at.send(1000, [&](std::size_t) { return at.message("r", "q", 0ms); });
  at.refill_all();
  CHECK_FALSE(enqueue::Openings("k", at.outbox(), at.now).due_by.has_value());
}

TEST_CASE("a list whose rows another program has deleted goes away") {
  Sender at("file");
  at.send(limits::resident_delayed + 5, [&](std::size_t) { return at.message("r", "q", 0ms); });
  at.flush();
  const std::string remove = "DELETE FROM ringside_messages WHERE list > 0";
  REQUIRE(bool(at.store->modify(std::array{store::SqlCall{remove, {}}})));
  at.refill_all();
  CHECK(at.outbox()->undelivered() == limits::resident_delayed);
}

}  // namespace ringside::spill_test

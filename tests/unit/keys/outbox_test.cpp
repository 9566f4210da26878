// Messages and outboxes as values.
#include "daemon/keys/outbox.hpp"

#include <catch2/catch.hpp>

#include "daemon/base/limits.hpp"

namespace ringside::outbox_test {
namespace {

using namespace std::chrono_literals;
using namespace keys;

constexpr WallTime now{1'800'000'000'000ms};

RepeatId id_of(char letter) {
  return {static_cast<std::uint64_t>(now.time_since_epoch().count()) << 16,
          static_cast<std::uint64_t>(letter)};
}

// The letter is the message's target, and determines its id.
Message message(char letter, const std::function<void(Message&)>& edit = [](Message&) {}) {
  Message made{.id = id_of(letter),
               .receiver = "r",
               .target = {letter},
               .body = Value::make(""),
               .keeps_order = true,
               .due = now};
  edit(made);
  return made;
}

Message named(char letter, const std::string& name) {
  return message(letter, [&name](Message& made) { made.name = name; });
}

OutboxPtr outbox_of(const std::vector<Message>& messages) {
  std::vector<MessageChange> changes;
  for (const Message& each : messages) changes.push_back({.message = each});
  return Outbox::with(nullptr, changes, now);
}

std::string letters(std::span<const MessagePtr> messages) {
  std::string text;
  for (const MessagePtr& each : messages) text += each->target;
  return text;
}

}  // namespace

TEST_CASE("the id of a message has its time and the slice of its outbox, and is never that of an alarm") {
  Rng rng(1);
  for (const char* key : {"", "k", "user:42"}) {
    const RepeatId id = message_id(now, key, rng);
    CHECK(time_of(id) == now);
    CHECK(slice_of(id) == slice_of(key));
    CHECK(id != message_id(now, key, rng));
    CHECK_FALSE(Message{id}.is_alarm());
  }
  const MessagePtr alarm = alarm_of("k", now, Value::make("span"));
  CHECK((alarm->is_alarm() && alarm->id == alarm_id(now) && alarm->due == now));
  CHECK((alarm->receiver == "k" && alarm->name == "alarm" && alarm->trace == "span"));
  CHECK(alarm_of("k", {}, nullptr) == nullptr);
}

TEST_CASE("a message is late long before its receipt can expire, also at a receiver whose clock is behind") {
  const RepeatId id = id_of('a');
  CHECK_FALSE(is_late(id, now + limits::receipt_time / 2 - 1ms));
  CHECK(is_late(id, now + limits::receipt_time / 2));
  CHECK(*receipt_of(id, now + 1h) == StoredResponse{id, "erased", now + 1h + limits::receipt_time});
  CHECK(receipt_of(id, now - 1h)->expires == now + limits::receipt_time);
}

TEST_CASE("a failed message is due after 1, 2, 4 ... 300 seconds, and dead after a day or a final failure") {
  Message failing = message('a');
  for (const auto pause : {1s, 2s, 4s, 8s, 16s, 32s, 64s, 128s, 256s, 300s, 300s, 300s}) {
    const WallTime at = failing.due;
    failing = failing.failed("status 500", false, at);
    CHECK(failing.due == at + pause);
  }
  CHECK((failing.failures == 12 && failing.failing_since == now && failing.cause == "status 500"));
  CHECK_FALSE(failing.failed("", false, now + 24h - 1ms).is_dead());
  CHECK(failing.failed("", false, now + 24h).is_dead());
  CHECK(message('a').failed("status 400", true, now).is_dead());
  CHECK(pause_after(1'000'000) == 300s);
}

TEST_CASE("a retried message keeps its id, and keeps its order unless it was dead") {
  const bool is_dead = GENERATE(false, true);
  const Message next = message('a').failed("no", is_dead, now).retried(now + 1h);
  CHECK((next.id == id_of('a') && next.due == now + 1h));
  CHECK((next.failures == 0 && next.failing_since == WallTime{} && next.cause.empty()));
  CHECK(next.keeps_order == !is_dead);
}

TEST_CASE("a repeated message does not drift, makes up for missed times once, and has a new id each time") {
  CHECK_FALSE(message('a').delivered(now));
  const Message first = message('a', [](Message& made) { made.every = 10s; }).failed("no", false, now);
  for (const auto& [delivered, due] : std::vector<std::pair<Millis, Millis>>{
           {-25s, 10s}, {0s, 10s}, {9999ms, 10s}, {10s, 20s}, {95s, 100s}}) {
    CAPTURE(delivered.count());
    const Message next = first.delivered(now + delivered).value();
    CHECK((next.due == now + due && time_of(next.id) == next.due && next.failures == 0));
    CHECK(slice_of(next.id) == slice_of(first.id));
    CHECK(Outbox::with(outbox_of({next}), std::array{MessageChange{first.id}}, now) == nullptr);  // a cancel
  }
}

TEST_CASE("changes append, replace and remove messages, and the difference has only those") {
  const OutboxPtr before = outbox_of({message('a'), named('b', "rent"), message('c')});
  struct Case {
    std::vector<MessageChange> changes;
    std::string after, removed, added;
  };
  for (const auto& [changes, after, removed, added] : std::vector<Case>{
           {{}, "abc", "", ""},
           {{{{}, message('d')}, {{}, message('e')}}, "abcde", "", "de"},
           {{{{}, named('d', "rent")}}, "acd", "b", "d"},
           {{{{}, named('d', "other")}}, "abcd", "", "d"},
           {{{id_of('a'), message('d')}}, "dbc", "a", "d"},
           {{{id_of('b')}}, "ac", "b", ""},
           {{{id_of('x')}, {id_of('y'), message('y')}}, "abc", "", ""},
           {{{{}, message('d')}, {id_of('d')}}, "abc", "", ""},
           {{{id_of('c')}, {{}, message('d')}}, "abd", "c", "d"},
           {{{id_of('a')}, {id_of('b')}, {id_of('c')}}, "", "abc", ""},
       }) {
    CAPTURE(after, removed, added);
    const OutboxPtr changed = Outbox::with(before, changes, now - 1h);  // the clock has been set back
    CHECK(letters(messages_of(changed)) == after);
    CHECK((changed == nullptr) == after.empty());
    CHECK(letters(only_in(before, changed)) == removed);
    CHECK(letters(only_in(changed, before)) == added);
    CHECK(std::ranges::adjacent_find(messages_of(changed), std::greater_equal(), &Message::number) ==
          messages_of(changed).end());
  }
  CHECK(letters(messages_of(before)) == "abc");
  CHECK(find_message(before, id_of('c'))->target == "c");
  CHECK(find_message(before, "rent")->target == "b");
  CHECK((!find_message(before, "") && !find_message(before, id_of('x')) && !find_message(nullptr, "rent")));
}

TEST_CASE("a message is ready unless it is dead, or keeps order behind another one to its receiver") {
  const Message failing = message('f').failed("no", false, now), dead = message('d').failed("no", true, now);
  const Message other = message('o', [](Message& made) { made.receiver = "other"; });
  const Message unordered = message('u', [](Message& made) { made.keeps_order = false; });
  struct Case {
    std::vector<Message> messages;
    std::string ready;
    WallTime due;
  };
  for (const auto& [messages, ready, due] : std::vector<Case>{
           {{}, "", {}},
           {{message('a'), message('b'), other}, "ao", now},
           {{failing, message('a')}, "f", now + 1s},
           {{failing, unordered}, "fu", now},
           {{unordered, message('a')}, "ua", now},
           {{dead, message('a')}, "a", now},
           {{dead}, "", WallTime::max()},
       }) {
    const OutboxPtr outbox = outbox_of(messages);
    CAPTURE(letters(messages_of(outbox)));
    std::string visited;
    for_each_ready(outbox, [&visited](const MessagePtr& each) { visited += each->target; });
    CHECK(visited == ready);
    CHECK(next_due(outbox) == due);
  }
}

TEST_CASE("an outbox is limited in messages and bytes, and a replaced message does not count") {
  const auto fits = [](const OutboxPtr& outbox, const Message& one) {
    return has_room(outbox, std::array{MessageChange{.message = one}});
  };
  std::vector<Message> all(limits::outbox_messages - 1, message('a'));
  CHECK(fits(outbox_of(all), message('b')));
  all.push_back(named('a', "rent"));
  CHECK_FALSE(fits(outbox_of(all), message('b')));
  CHECK_FALSE(fits(outbox_of(all), named('b', "other")));
  CHECK(fits(outbox_of(all), named('b', "rent")));

  const auto of_size = [](std::size_t bytes, const std::string& name) {
    Message made = named('a', name);
    made.body = Value::make(std::string(bytes - made.bytes(), 'x'));
    return made;
  };
  const OutboxPtr large = outbox_of({of_size(limits::outbox_bytes - 1000, "rent")});
  CHECK(fits(large, of_size(1000, "")));
  CHECK_FALSE(fits(large, of_size(1001, "")));
  CHECK(fits(large, of_size(limits::outbox_bytes, "rent")));
  CHECK(fits(nullptr, message('a')));
}

}  // namespace ringside::outbox_test

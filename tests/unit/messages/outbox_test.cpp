// Messages and outboxes as values.
#include "daemon/messages/model/outbox.hpp"

#include <catch2/catch.hpp>

#include "daemon/messages/limits.hpp"
#include "tests/unit/messages/failed_message.hpp"

namespace ringside::outbox_test {
namespace {

using namespace std::chrono_literals;
using namespace keys;
using messages::OutboxPtr;
using test::death_of;
using test::failing_until;

constexpr WallTime now{1'800'000'000'000ms};

RepeatId id_of(char letter) {
  return {static_cast<std::uint64_t>(now.time_since_epoch().count()) << 16,
          static_cast<std::uint64_t>(letter) << 2 | 1};
}

// The letter is the message's target, and determines its id.
messages::Message message(
    char letter, const std::function<void(messages::Message&)>& edit = [](messages::Message&) {}) {
  messages::Message made{.id = id_of(letter),
                         .receiver = "r",
                         .target = {letter},
                         .body = Value::make(""),
                         .keeps_order = true,
                         .due = now};
  edit(made);
  return made;
}

messages::Message named(char letter, const std::string& name) {
  return message(letter, [&name](messages::Message& made) { made.name = name; });
}

OutboxPtr outbox_of(const std::vector<messages::Message>& messages) {
  std::vector<messages::MessageChange> changes;
  for (const messages::Message& each : messages) changes.push_back({.message = each});
  return messages::Outbox::with(nullptr, changes, now);
}

messages::Message scheduled(char letter, Millis every, const std::string& cron = {}) {
  messages::Message made = named(letter, "rent");
  made.keeps_order = false;
  made.every = every;
  made.set_options({.cron = cron});
  return made;
}

OutboxPtr with(const OutboxPtr& outbox, const std::vector<messages::MessageChange>& changes,
               std::int64_t version = 0) {
  return messages::Outbox::with(outbox, changes, now, Version{version});
}

OutboxPtr trimmed(const OutboxPtr& outbox, Version stored) {
  return boost::static_pointer_cast<const messages::Outbox>(outbox->trimmed({}, stored));
}

std::string letters(std::span<const messages::MessagePtr> messages) {
  std::string text;
  for (const messages::MessagePtr& each : messages) text += each->target;
  return text;
}

}  // namespace

TEST_CASE("the id of a message has its time and the slice of its outbox, and is never that of an alarm") {
  Rng rng(1);
  for (const char* key : {"", "k", "user:42"}) {
    const RepeatId id = delivery_id(now, key, rng);
    CHECK(time_of(id) == now);
    CHECK(sender_slice(id) == ring::slice_of(key));
    CHECK(id != delivery_id(now, key, rng));
    CHECK_FALSE(messages::Message{id}.is_alarm());
  }
  const messages::Message alarm = messages::alarm_of("k", now, Value::make("span"));
  CHECK((alarm.is_alarm() && alarm.id == messages::alarm_id(now) && alarm.due == now));
  CHECK((alarm.receiver == "k" && alarm.name == "alarm" && alarm.trace == "span"));
  CHECK(messages::alarm_due(Row()) == WallTime{});
}

TEST_CASE("a message is late long before its receipt can expire, also at a receiver whose clock is behind") {
  const RepeatId id = id_of('a');
  CHECK_FALSE(is_late(id, now + limits::receipt_time / 2 - 1ms));
  CHECK(is_late(id, now + limits::receipt_time / 2));
  CHECK(*receipt_of(id, now + 1h) == StoredResponse{id, "erased", now + 1h + limits::receipt_time});
  CHECK(receipt_of(id, now - 1h)->expires == now + limits::receipt_time);
}

TEST_CASE("a retried message keeps its id and its suspicion, and keeps its order unless it was dead") {
  const bool is_dead = GENERATE(false, true);
  messages::Message failed = failing_until(message('a'), is_dead ? WallTime{} : now + 1s);
  failed.attempts = {messages::PoisonStatus::suspect, 4, 3, 1s, now};
  const messages::Message next = failed.retried(now + 1h);
  CHECK(next.attempts == messages::Attempts{messages::PoisonStatus::suspect});
  CHECK((next.id == id_of('a') && next.due == now + 1h));
  CHECK((next.failures == 0 && next.failing_since == WallTime{} && next.cause.empty()));
  CHECK(next.keeps_order == !is_dead);
}

TEST_CASE("a repeated message does not drift, makes up for missed times once, and has a new id each time") {
  CHECK_FALSE(message('a').next_repetition(now));
  const messages::Message first = failing_until(scheduled('a', 10s), now + 1s);
  for (const auto& [delivered, due] : std::vector<std::pair<Millis, Millis>>{
           {-25s, 10s}, {0s, 10s}, {9999ms, 10s}, {10s, 20s}, {95s, 100s}}) {
    CAPTURE(delivered.count());
    const messages::Message next = first.next_repetition(now + delivered).value();
    CHECK((next.due == now + due && time_of(next.id) == next.due && next.failures == 0));
    CHECK(sender_slice(next.id) == sender_slice(first.id));
    CHECK(messages::Outbox::with(outbox_of({next}), std::array{messages::MessageChange{first.id}}, now) ==
          nullptr);  // a cancel
  }
}

TEST_CASE("changes append, replace and remove messages, and the difference has only those") {
  const OutboxPtr before = outbox_of({message('a'), named('b', "rent"), message('c')});
  messages::Message to_other = named('d', "rent");  // each receiver has its own names
  to_other.receiver = "other";
  struct Case {
    std::vector<messages::MessageChange> changes;
    std::string after, removed, added;
  };
  for (const auto& [changes, after, removed, added] : std::vector<Case>{
           {{}, "abc", "", ""},
           {{{{}, message('d')}, {{}, message('e')}}, "abcde", "", "de"},
           {{{{}, named('d', "rent")}}, "acd", "b", "d"},
           {{{{}, named('d', "other")}}, "abcd", "", "d"},
           {{{{}, to_other}}, "abcd", "", "d"},
           {{death_of(message('a'))}, "bc", "a", ""},
           {{{id_of('a'), message('d')}}, "dbc", "a", "d"},
           {{{id_of('b')}}, "ac", "b", ""},
           {{{id_of('x')}, {id_of('y'), message('y')}}, "abc", "", ""},
           {{{{}, message('d')}, {id_of('d')}}, "abc", "", ""},
           {{{id_of('c')}, {{}, message('d')}}, "abd", "c", "d"},
           {{{id_of('a')}, {id_of('b')}, {id_of('c')}}, "", "abc", ""},
       }) {
    CAPTURE(after, removed, added);
    const OutboxPtr changed =
        messages::Outbox::with(before, changes, now - 1h);  // the clock has been set back
    CHECK(letters(messages::messages_of(changed)) == after);
    CHECK((changed == nullptr) == after.empty());
    CHECK(letters(messages::only_in(before, changed)) == removed);
    CHECK(letters(messages::only_in(changed, before)) == added);
    CHECK(std::ranges::adjacent_find(messages::messages_of(changed), std::greater_equal(),
                                     &messages::Message::number) == messages::messages_of(changed).end());
  }
  CHECK(letters(messages::messages_of(before)) == "abc");
  CHECK(messages::find_message(before, id_of('c'))->target == "c");
  CHECK((!messages::find_message(before, id_of('x')) && !messages::find_message(nullptr, id_of('a'))));
}

TEST_CASE("a message is ready unless it is dead, or keeps order behind another one to its receiver") {
  const messages::Message failing = failing_until(message('f'), now + 1s), dead = message('d');
  const messages::Message other = message('o', [](messages::Message& made) { made.receiver = "other"; });
  const messages::Message unordered = message('u', [](messages::Message& made) { made.keeps_order = false; });
  struct Case {
    std::vector<messages::Message> messages;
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
    const OutboxPtr outbox = with(outbox_of(messages), {death_of(dead)});
    CAPTURE(letters(messages::messages_of(outbox)));
    std::string visited;
    messages::for_each_ready(outbox,
                             [&visited](const messages::MessagePtr& each) { visited += each->target; });
    CHECK(visited == ready);
    CHECK(messages::next_due(outbox) == due);
  }
}

TEST_CASE(
    "an outbox is limited in named messages and in bytes, and a replaced or dead message does not count") {
  const auto fits = [](const OutboxPtr& outbox, const messages::Message& one) {
    return messages::room_for(outbox, std::array{messages::MessageChange{.message = one}},
                              limits::outbox_bytes) == messages::Room::enough;
  };
  std::vector<messages::Message> all;
  while (all.size() < limits::outbox_messages - 1) all.push_back(named('a', std::to_string(all.size())));
  CHECK(fits(outbox_of(all), named('b', "other")));
  all.push_back(named('a', "rent"));
  CHECK(fits(outbox_of(all), message('b')));
  CHECK_FALSE(fits(outbox_of(all), named('b', "other")));
  CHECK(fits(outbox_of(all), named('b', "rent")));
  CHECK(fits(with(outbox_of(all), {death_of(all.front())}), named('b', "other")));

  const auto of_size = [](std::size_t bytes, const std::string& name) {
    messages::Message made = named('a', name);
    made.body = Value::make(std::string(bytes - made.bytes(), 'x'));
    return made;
  };
  const OutboxPtr large = outbox_of({of_size(limits::outbox_bytes - 1000, "rent")});
  CHECK(fits(large, of_size(1000, "")));
  CHECK_FALSE(fits(large, of_size(1001, "")));
  CHECK(fits(large, of_size(limits::outbox_bytes, "rent")));
  CHECK(fits(nullptr, message('a')));
}

TEST_CASE("a dead message is in memory until its death is stored, and is then only counted") {
  const OutboxPtr died = with(outbox_of({message('a')}), {death_of(message('a')), death_of(message('a'))}, 5);
  REQUIRE(died->dead_changes.size() == 1);
  const messages::Message& dead = *died->dead_changes[0].message;
  CHECK((dead.is_dead() && dead.handle() == id_of('a') && dead.number >= messages::first_dead_number));
  CHECK(trimmed(died, {4})->dead_changes.size() == 1);
  const OutboxPtr stored = trimmed(died, {5});
  CHECK((stored->undelivered() == 1 && stored->dead_changes.empty() && stored->bytes == 0));

  const OutboxPtr cancelled = with(stored, {{.id = dead.id, .dead_since = Version{5}}}, 6);
  CHECK((cancelled->undelivered() == 0 && messages::next_due(cancelled) == WallTime{}));
  CHECK(cancelled->dead_changes.at(0).message == nullptr);
  CHECK(trimmed(cancelled, {6}) == nullptr);
}

TEST_CASE("a schedule goes on after the death of a run, which gets a handle of its own") {
  const messages::Message first = GENERATE(scheduled('a', 1min), scheduled('a', {}, "* * * * *"));
  const OutboxPtr died = with(outbox_of({first}), {death_of(first)});
  const messages::Message next = *died->messages.at(0), dead = *died->dead_changes.at(0).message;
  CHECK((next.due == now + 1min && next.repeats() && next.failures == 0 && !next.is_detached));
  CHECK((dead.id == first.id && dead.is_detached && !dead.repeats()));
  CHECK(
      (dead.number == messages::dead_number(dead.handle()) && dead.number != messages::dead_number(next.id)));
  CHECK(with(died, {death_of(next)})->dead == 2);

  const OutboxPtr both = with(died, {{.id = dead.id, .message = dead.retried(now), .dead_since = Version{}}});
  const auto ids_after = [&both](const messages::MessageChange& change) {
    std::vector<RepeatId> ids;
    const OutboxPtr changed = with(both, {change});
    for (const messages::MessagePtr& each : messages::messages_of(changed)) ids.push_back(each->id);
    return ids;
  };
  CHECK(ids_after({dead.handle()}) == std::vector{next.id});
  CHECK(ids_after(death_of(dead)) == std::vector{next.id});
  CHECK(ids_after({first.id}) == std::vector{dead.id});
  CHECK(ids_after({.message = named('b', "rent")}) == std::vector{dead.id, id_of('b')});
}

TEST_CASE("a schedule that is declared again keeps its time and its failures, and gets the new request") {
  for (auto [former, again, is_kept] : std::vector<std::tuple<messages::Message, messages::Message, bool>>{
           {scheduled('a', 1h), scheduled('b', 1h), true},
           {scheduled('a', 1h), scheduled('b', 2h), false},
           {scheduled('a', 1h), scheduled('b', {}, "0 * * * *"), false},
           {scheduled('a', {}, "0 * * * *"), scheduled('b', {}, "0 * * * *"), true},
           {scheduled('a', {}, "0 * * * *"), scheduled('b', {}, "1 * * * *"), false},
           {named('a', "rent"), named('b', "rent"), false},
       }) {
    CAPTURE(again.every.count(), again.options().cron, is_kept);
    former = failing_until(former, now + 1s);
    again.set_options({.cron = again.options().cron, .timeout = 5s});
    const OutboxPtr outbox = outbox_of({former, again});
    // If the schedule has changed, its failing run stays behind.
    REQUIRE(letters(outbox->messages) == (is_kept || !former.repeats() ? "b" : "bb"));
    const messages::Message &found = *outbox->messages.back(), &expected = is_kept ? former : again;
    CHECK((found.id == expected.id && found.due == expected.due && found.failures == expected.failures));
    CHECK((found.body == again.body && found.options() == again.options()));
  }
}

TEST_CASE("a change of a dead message is valid unless the outbox may have lost one since its lookup") {
  const messages::MessageChange retry{.id = id_of('d'), .message = message('d'), .dead_since = Version{5}};
  const auto applies = [&](const OutboxPtr& outbox) {
    return messages::can_remove_all(outbox, std::array{retry});
  };
  const std::vector<messages::MessageChange> another_death{{.message = message('a')}, death_of(message('a'))};
  const OutboxPtr read = messages::Outbox::make({}, 2, {5});
  CHECK(applies(read));
  CHECK(applies(with(read, another_death, 6)));
  CHECK_FALSE(applies(trimmed(with(read, {retry}, 6), {6})));
  CHECK_FALSE(applies(messages::Outbox::make({}, 2, {6})));  // another member has written the row
  CHECK_FALSE(applies(nullptr));
  CHECK_FALSE(applies(with(nullptr, another_death, 6)));  // after an erasure

  // The calls of one turn are checked together.
  CHECK(messages::can_remove_all(read, std::array{retry, messages::MessageChange{id_of('d')}}));
  const OutboxPtr twice = with(read, {retry, retry}, 6);
  CHECK((letters(twice->messages) == "d" && twice->dead == 1));
}

TEST_CASE("a pause is for a whole path without its query, or for a prefix") {
  const messages::PausedPaths paused{{"/a", "/b/*"}};
  for (const auto& [target, is_paused] : {std::pair{"/a", true},
                                          {"/a?x=1", true},
                                          {"/ab", false},
                                          {"/a/", false},
                                          {"/b", false},
                                          {"/b/", true},
                                          {"/b/c/d", true},
                                          {"", false}}) {
    CAPTURE(target);
    CHECK(paused.has(messages::Message{.id = {}, .target = target}.path()) == is_paused);
  }
}

TEST_CASE("an outbox is only a fan-out if all of its messages are plain jobs for different receivers") {
  using Edit = std::function<void(messages::Message&)>;
  const auto is_fan_out = [](const Edit& edit_last) {
    std::vector<messages::Message> all;
    for (char letter = 'a'; letter <= 'z'; ++letter)
      all.push_back(message(letter, [letter](messages::Message& made) {
        made.receiver = {letter};
        made.queue = "q";
      }));
    edit_last(all.back());
    return outbox_of(all)->is_fan_out();
  };
  CHECK(is_fan_out([](messages::Message&) {}));
  CHECK_FALSE(is_fan_out([](messages::Message& last) { last.receiver = "a"; }));
  CHECK_FALSE(is_fan_out([](messages::Message& last) { last.queue = "other"; }));
  CHECK_FALSE(is_fan_out([](messages::Message& last) { last.name = "named"; }));
  CHECK_FALSE(is_fan_out([](messages::Message& last) { last.keeps_order = false; }));
  CHECK_FALSE(is_fan_out([](messages::Message& last) { last.failures = 1; }));
  CHECK_FALSE(is_fan_out([](messages::Message& last) { last.due = now - 1s; }));
}

}  // namespace ringside::outbox_test

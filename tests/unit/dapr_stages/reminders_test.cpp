// An actor's reminders as messages in its outbox.
#include <catch2/catch.hpp>

#include "daemon/dapr/service/service.hpp"

namespace ringside::reminders_test {
namespace {

using namespace std::chrono_literals;
using dapr::Document;
using dapr::Reminder;

constexpr WallTime now{1'800'000'000'000ms};

Reminder reminder(const std::string& name, Millis due) {
  return {.name = name, .data = "1", .schedule = {.due = now + due}};
}

struct Actor {
  // Returns the number of messages that were added or removed.
  std::size_t change(const std::function<void(Document&)>& edit) {
    Document document = dapr::document_in(snapshot).value();
    edit(document);
    const keys::Change made = dapr::change_to(document, key, snapshot, now, rng);
    snapshot.value = made.value.value();
    snapshot.alarm = made.alarm.value_or(snapshot.alarm);
    const auto changes = made.operations.of<messages::MessageChange>();
    snapshot.parts.set(messages::Outbox::with(outbox(), changes, now));
    CHECK(dapr::document_in(snapshot) == document);
    return changes.size();
  }
  // `ringside state import` writes only the value and the alarm.
  void change_by_import(const std::function<void(Document&)>& edit) {
    Document document = snapshot.value ? dapr::decode(snapshot.value->bytes()).value() : Document();
    edit(document);
    snapshot.value = document.empty() ? nullptr : keys::Value::make(encode(document), dapr::document_type);
    snapshot.alarm = document.reminders.empty() ? WallTime{} : document.next_reminder()->due();
  }
  [[nodiscard]] messages::OutboxPtr outbox() const { return messages::outbox_of(snapshot.parts); }
  [[nodiscard]] std::vector<Reminder> in_outbox() const {
    std::vector<Reminder> all;
    for (const messages::MessagePtr& message : messages::messages_of(outbox())) {
      const Reminder& found = all.emplace_back(dapr::reminder_in(*message).value());
      CHECK((message->name == "reminder:" + found.name && message->receiver == key));
      CHECK((message->due == found.due() && message->failures == found.failures));
    }
    std::ranges::sort(all, {}, &Reminder::name);
    return all;
  }

  const std::string key = "dapr/T/x";
  keys::StateSnapshot snapshot;
  Rng rng{1};
};

const Reminder a = reminder("a", 1s), b = reminder("b", 2s);

void set_both(Document& document) {
  document.set(a);
  document.set(b);
}

}  // namespace

TEST_CASE("each reminder is a message of its actor, and a change touches only the messages that differ") {
  Actor actor;
  CHECK(actor.change(set_both) == 2);
  CHECK(actor.in_outbox() == std::vector{a, b});
  CHECK(actor.snapshot.alarm == WallTime{});
  CHECK(actor.change([](Document&) {}) == 0);

  CHECK(actor.change([](Document& document) { document.record_reminder_call(a, false, now + 1s); }) == 1);
  CHECK(actor.in_outbox().front().failures == 1);
  CHECK(actor.change([](Document& document) { document.remove_reminder("a"); }) == 1);
  CHECK(actor.in_outbox() == std::vector{b});
  CHECK(actor.change([](Document& document) { document.record_reminder_call(b, true, now + 2s); }) == 1);
  CHECK((actor.snapshot.value == nullptr && actor.outbox() == nullptr));
}

TEST_CASE("what an import does to reminders prevails, and the next change converts it") {
  const Reminder later = reminder("a", 1h), c = reminder("c", 3s);
  for (const auto& [edit, expected] :
       std::vector<std::pair<std::function<void(Document&)>, std::vector<Reminder>>>{
           {[](Document&) {}, {a, b}},
           {[&](Document& document) { document.set(c); }, {a, b, c}},
           {[&](Document& document) { document.set(later); }, {later, b}},
           {[](Document& document) { document.remove_reminder("a"); }, {b}},
           {[](Document& document) { document = {}; }, {}},
       }) {
    Actor actor;
    actor.change(set_both);
    actor.change_by_import(edit);
    CHECK(std::ranges::is_permutation(dapr::document_in(actor.snapshot)->reminders, expected));
    actor.change([](Document&) {});
    CHECK(actor.in_outbox() == expected);
    CHECK(actor.snapshot.alarm == WallTime{});
  }
}

TEST_CASE("a name without its message is no reminder, and a value of another type is no document") {
  Actor actor;
  actor.change(set_both);
  const messages::MessagePtr first = actor.outbox()->messages.at(0);
  REQUIRE(first->name == "reminder:a");
  const messages::MessageChange cancel{first->id};
  actor.snapshot.parts.set(messages::Outbox::with(actor.outbox(), std::array{cancel}, now));
  CHECK(dapr::document_in(actor.snapshot)->reminders == std::vector{b});

  actor.snapshot.value = keys::Value::make(actor.snapshot.value->bytes(), "text/plain");
  CHECK_FALSE(dapr::document_in(actor.snapshot));
  CHECK_FALSE(dapr::reminder_in(messages::alarm_of(actor.key, now, nullptr)));
}

}  // namespace ringside::reminders_test

// Messages in turns, commits and handovers, and their deaths and cancellations on the way to the store.
#include "daemon/keys/transaction.hpp"
#include "tests/unit/messages/failed_message.hpp"
#include "tests/unit/messages/outbox_node.hpp"

namespace ringside::outboxes_test {
namespace {

using namespace messages;
using namespace outbox_node;
using test::death_of;

// The key "k" has three stored messages.
struct Sender : OutboxNode {
  Sender() {
    edit({{.message = own}, {.message = other}, {.message = later}});
    write(take());
  }
  Message message(const std::string& receiver, Millis delay = {}) {
    return {.id = delivery_id(now.wall, "k", rng),
            .receiver = receiver,
            .target = "/",
            .body = Value::make(""),
            .due = now.wall + delay};
  }
  Committed commit(const Change& change) {
    if (begin(++accesses, "k", {.takes_turn = false, .transaction_id = 7}) == Begun::waits) read();
    return table.commit("k", {accesses}, &change, now);
  }
  void edit(std::vector<MessageChange> changes) {
    REQUIRE(commit({.operations = message_ops(std::move(changes))}) == Committed::waits);
  }
  // Like a real store, this one returns only the count of dead messages.
  void arrive(const std::vector<Write>& writes) {
    REQUIRE(reach_store(writes).at(0).stored);
    Row& row = store["k"];
    row.parts.set(Outbox::make(stored_outbox()->messages, stored_outbox()->dead, row.version));
  }
  void lose_reply() {
    arrive(take());
    table.write_failed(now);
  }
  std::vector<RepeatId> aborted() {
    std::vector<RepeatId> ids;
    for (const Cancelled& each : std::exchange(cancelled, {})) ids.push_back(each.id);
    return ids;
  }
  const Outbox& outbox() { return *outbox_of(table.find("k")->row.parts); }

  const Message own = message("k"), other = message("r"), later = message("r", 1h);
  std::uint64_t accesses = 0;
};

}  // namespace

TEST_CASE_METHOD(Sender, "a death is written until the store has confirmed it, and is counted once") {
  edit({death_of(own)});
  const bool has_arrived = GENERATE(false, true);
  if (const auto first = take(); has_arrived) arrive(first);
  edit({death_of(other)});
  table.write_failed(now);
  auto writes = take();
  CHECK(outbox_of(writes.at(0).row.parts)->dead_changes.size() == 2);
  write(writes);
  if (has_arrived) {
    writes = take();
    const auto rest = outbox_of(writes.at(0).row.parts)->dead_changes;
    CHECK((rest.size() == 1 && rest[0].id == other.id));
    write(writes);
  }
  CHECK(take().empty());
  CHECK((outbox().dead == 2 && outbox().dead_changes.empty() && outbox().messages.size() == 1));
}

// A later write that repeated the removal would delete the living message, which has the same id.
TEST_CASE_METHOD(Sender, "a dead message is retried once, also if the reply of the store is lost") {
  edit({death_of(own), death_of(other)});
  write(take());
  const MessageChange retry{.id = own.id, .message = own, .dead_since = store["k"].version};
  edit({retry});
  CHECK(commit({.operations = message_ops({retry})}) == Committed::changed);
  if (GENERATE(false, true)) lose_reply();
  write(take());
  CHECK(commit({.operations = message_ops({retry})}) == Committed::changed);
  CHECK((outbox().dead == 1 && outbox().dead_changes.empty() && outbox().messages.size() == 2));
}

TEST_CASE_METHOD(Sender, "a delivery is aborted only once its cancellation is stored") {
  edit({{.id = own.id, .aborts = true}});
  CHECK(aborted().empty());
  SECTION("a later cancellation waits for its own write") {
    const auto first = take();
    edit({{.id = other.id, .aborts = true}});
    write(first);
    CHECK(aborted() == std::vector{own.id});
    write(take());
    CHECK(aborted() == std::vector{other.id});
  }
  SECTION("the reply is lost") {
    lose_reply();
    CHECK(aborted().empty());
    write(take());
    CHECK(aborted() == std::vector{own.id});
  }
  SECTION("the write is refused") {
    REQUIRE(begin(99) == Begun::runs);  // keeps the key's traffic in memory
    store["k"].version = store["k"].version.next(rng);
    write(take());
    edit({{other.id}});
    write(take());
    CHECK(aborted().empty());
  }
}

TEST_CASE_METHOD(Sender, "an abort names its callers and another receiver, and needs a message that is due") {
  const std::string chain = hex(5, 16);
  Change change{.callers = chain};
  for (const Message& each : {own, other, later})
    change.operations.add(MessageChange{.id = each.id, .aborts = true});
  REQUIRE(commit(change) == Committed::waits);
  write(take());
  const auto all = std::exchange(cancelled, {});
  REQUIRE(all.size() == 2);
  CHECK((!all[0].tells_others && all[1].tells_others));
  CHECK((is_caller(5, all[0].callers) && is_caller(7, all[0].callers)));
}

TEST_CASE("a turn sees the messages that it has sent or cancelled, and their number is limited") {
  OutboxNode node;
  const WallTime now = node.now.wall;
  const std::array<PartType*, 1> types{&node.outboxes};
  Transaction turn;
  const auto add = [&](const Change& change) {
    return bool(turn.add([&change](const StateSnapshot&) { return change; }, {}, now, types));
  };
  const auto sent = [now](std::uint64_t number) {
    return MessageChange{.message = Message{.id = {1, number}, .body = Value::make(""), .due = now}};
  };

  REQUIRE(add({.operations = message_ops({sent(1), sent(2)})}));
  REQUIRE(add({.operations = message_ops({{RepeatId{1, 1}}})}));
  CHECK((!has_message(turn.snapshot, {1, 1}) && has_message(turn.snapshot, {1, 2})));
  CHECK(messages_of(Outbox::with(nullptr, turn.change->operations.of<MessageChange>(), now)).size() == 1);

  REQUIRE(add({.operations = message_ops(std::vector(limits::turn_messages - 3, sent(3)))}));
  CHECK_FALSE(add({.value = Value::make("a"), .operations = message_ops({sent(4)})}));
  CHECK((!has_message(turn.snapshot, {1, 4}) && !turn.snapshot.value && !turn.change->value));
  CHECK(turn.change->operations.of<MessageChange>().size() == limits::turn_messages);
}

TEST_CASE("a message that comes due waits for the release without a delivery") {
  OutboxNode node;
  node.table.await_release("k", "former");
  node.outboxes.listed(node.table, {"k", node.now.wall}, node.now);
  CHECK_FALSE(node.table.fire(Lane::stored, node.now));
  CHECK(node.table.next_due(Lane::stored) == never);
  node.table.take_over({"k"}, node.now);
  CHECK(node.table.fire(Lane::stored, node.now));
}

}  // namespace ringside::outboxes_test

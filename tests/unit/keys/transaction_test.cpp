// What the calls of a turn add up to, and what a worker knows of its turns.
#include "daemon/keys/transaction.hpp"

#include <array>
#include <catch2/catch.hpp>

#include "daemon/base/limits.hpp"

namespace ringside::transaction_test {
namespace {

using namespace std::chrono_literals;
using namespace keys;
using State = Transaction::State;

constexpr WallTime now{1'000'000ms};

bool add(Transaction& turn, const std::optional<Change>& change, RepeatId repeat = {}) {
  return bool(turn.add([&change](const StateSnapshot&) { return change; }, repeat, now, {}));
}

struct SomeOperation {};

// The part of a feature whose only operation takes one item from a stock.
template <int feature>
struct Stock final : Part {
  struct Take {};

  explicit Stock(int count) : items(count) {}
  static boost::intrusive_ptr<const Stock> of(int count) { return new Stock(count); }
  [[nodiscard]] std::size_t cached_bytes() const override { return 0; }

  const int items;
};

template <class S>
struct StockType final : PartType {
  StockType() : PartType(type_tag<S>) {}

  [[nodiscard]] bool apply(Draft& draft) const override {
    const auto taken = static_cast<int>(draft.operations.of<typename S::Take>().size());
    if (taken == 0) return true;
    const int left = draft.parts.get<S>()->items - taken;
    if (left < 0) return false;
    draft.set(S::of(left));
    return true;
  }
  [[nodiscard]] std::string add_usage(TurnUsage&, const Operations&) const override { return {}; }
};

// As in "value=a lifetime=5 alarm=0". A value of "-" is a deletion.
std::string text_of(const Change& change) {
  std::string text;
  if (change.value) text += " value=" + std::string(*change.value ? (*change.value)->bytes() : "-");
  if (change.lifetime) text += " lifetime=" + std::to_string(change.lifetime->count());
  if (change.alarm) text += " alarm=" + std::to_string(change.alarm->time_since_epoch().count());
  return text.substr(text.empty() ? 0 : 1);
}

State state_of(const TransactionTable& transactions, std::uint64_t transaction_id) {
  return transactions.find(transaction_id, [](Transaction&) {});
}

std::uint64_t play(TransactionTable& transactions, State last) {
  Transaction turn{.state = last};
  const std::uint64_t transaction_id = transactions.issue();
  transactions.open(transaction_id, turn);
  transactions.close(transaction_id);
  return transaction_id;
}

}  // namespace

TEST_CASE("the calls of a turn add up to one change, and each sees the earlier ones") {
  const ValuePtr a = Value::make("a"), b = Value::make("b");
  const Change removal{.value = ValuePtr()};
  for (const auto& [calls, sum] : std::vector<std::pair<std::vector<Change>, std::string>>{
           {{{.value = a, .lifetime = 5ms}, {.value = b}}, "value=b"},
           {{{.value = a, .lifetime = 5ms}, {.alarm = WallTime(7ms)}}, "value=a lifetime=5 alarm=7"},
           {{{.value = a, .alarm = WallTime(7ms)}, {.value = b}}, "value=b alarm=7"},
           {{{.alarm = WallTime(7ms)}, removal}, "value=- alarm=0"},
           {{removal, {.value = b}}, "value=b alarm=0"},
       }) {
    Transaction turn{.snapshot = {.version = {}, .value = Value::make("old"), .alarm = now}};
    for (const Change& call : calls) REQUIRE(add(turn, call));
    CHECK(text_of(*turn.change) == sum);
    CHECK(turn.snapshot.value == *turn.change->value);
    CHECK(turn.snapshot.alarm == turn.change->alarm.value_or(now));
  }
  Transaction turn;
  CHECK(add(turn, std::nullopt));
  CHECK_FALSE(turn.change);
}

TEST_CASE("a repeated call of a turn gets the response of the first one, and no other call does") {
  const auto response = std::make_shared<const StoredResponse>(StoredResponse{{7, 7}});
  Transaction turn;
  REQUIRE(add(turn, Change{.response = response}, response->id));
  for (const RepeatId repeat : {response->id, RepeatId{8, 8}, RepeatId{}}) {
    REQUIRE(add(turn, std::nullopt, repeat));
    CHECK(turn.snapshot.response == (repeat == response->id ? response : nullptr));
  }
}

TEST_CASE("a turn keeps a part that its operation no longer applies to, and still refreshes the others") {
  using Apples = Stock<0>;
  using Pears = Stock<1>;
  StockType<Apples> apples;
  StockType<Pears> pears;
  const std::array<PartType*, 2> types{&apples, &pears};
  Row row{};
  row.parts.set(Apples::of(5));
  row.parts.set(Pears::of(5));
  Transaction turn;
  turn.refresh(row, now, types);
  Change call{.operations = just(Apples::Take())};
  call.operations.add(Pears::Take());
  REQUIRE(turn.add([&call](const StateSnapshot&) { return call; }, {}, now, types).has_value());

  row.parts.set(Apples::of(0));
  row.parts.set(Pears::of(9));
  turn.refresh(row, now, types);
  CHECK(turn.snapshot.parts.get<Apples>()->items == 4);
  CHECK(turn.snapshot.parts.get<Pears>()->items == 8);
}

TEST_CASE("the response's lifetime and alarm prevail over those of its calls") {
  const Change put{.value = Value::make("a"), .lifetime = 5ms, .alarm = WallTime(7ms)};
  const Change alarm{.alarm = WallTime(7ms)};
  for (auto [response, calls, sum] : std::vector<std::tuple<Change, Change, std::string>>{
           {{}, put, "value=a lifetime=5 alarm=7"},
           {{.lifetime = 1ms, .alarm = WallTime(2ms)}, put, "value=a lifetime=1 alarm=2"},
           {{.value = Value::make("b")}, alarm, "value=b alarm=7"},
           {{.value = ValuePtr()}, alarm, "value=-"},  // the later deletion removes the alarm
       }) {
    calls.operations = just(SomeOperation());
    merge(response, calls);
    CHECK(text_of(response) == sum);
    CHECK(response.operations.of<SomeOperation>().size() == 1);
  }
}

TEST_CASE("the last ticket of a chain names the turn of a call") {
  CHECK(last_transaction_id("00000000000000ab") == 0xab);
  CHECK(last_transaction_id("00000000000000ab ffffffffffffffff") == ~std::uint64_t{0});
  for (const char* malformed : {"", "nonsense", "00000000000000ab xxxxxxxxxxxxxxxx"})
    CHECK(last_transaction_id(malformed) == 0);
}

TEST_CASE("a ledger knows what has become of each ticket that it has issued, and of no other") {
  TransactionTable transactions(GENERATE(std::uint64_t{0}, ~std::uint64_t{0}));
  const std::uint64_t committed = play(transactions, State::committed);
  CHECK(state_of(transactions, play(transactions, State::open)) == State::aborted);
  CHECK(state_of(transactions, play(transactions, State::committing)) == State::aborted);
  CHECK(state_of(transactions, committed) == State::committed);
  CHECK(state_of(transactions, transactions.issue()) ==
        State::committed);  // a request that has no transaction

  Transaction turn;
  const std::uint64_t open = transactions.issue();
  transactions.open(open, turn);
  CHECK(transactions.find(open, [](Transaction& found) { found.key = "k"; }) == State::open);
  CHECK(turn.key == "k");
  for (const std::uint64_t other : {std::uint64_t{0}, committed - 1, open + 1})
    CHECK(state_of(transactions, other) == State::unknown);
}

TEST_CASE("a turn that a full ledger forgets becomes unknown, and never committed") {
  TransactionTable transactions(1);
  Transaction slow;
  const std::uint64_t open = transactions.issue();
  transactions.open(open, slow);
  const std::uint64_t first = play(transactions, State::open),
                      committed = play(transactions, State::committed),
                      second = play(transactions, State::open);
  for (std::size_t i = 2; i < limits::aborted_turns; ++i) play(transactions, State::open);
  CHECK(state_of(transactions, first) == State::aborted);
  play(transactions, State::open);
  CHECK(state_of(transactions, first) == State::unknown);
  CHECK(state_of(transactions, committed) == State::committed);
  CHECK(state_of(transactions, second) == State::aborted);
  CHECK(state_of(transactions, open) == State::open);
  transactions.close(open);
  CHECK(state_of(transactions, open) == State::unknown);
  CHECK(state_of(transactions, first) == State::unknown);
}

}  // namespace ringside::transaction_test

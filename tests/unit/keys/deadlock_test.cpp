// Deadlocks of calls among keys.
#include "daemon/keys/deadlock.hpp"

#include <catch2/catch.hpp>

#include "daemon/base/hex.hpp"

namespace ringside::deadlock_test {
namespace {

using namespace keys;

const Hold a{1, "a"}, b{2, "b"}, c{3, "c"}, d{4, "d"};

std::string chain(std::initializer_list<std::uint64_t> tickets) {
  std::string text;
  for (const auto ticket : tickets) text += (text.empty() ? "" : " ") + hex(ticket, 16);
  return text;
}

}  // namespace

TEST_CASE("a cycle of waiting calls is detected as a deadlock, and one call is the victim") {
  CallWaits waits;
  CHECK(waits.from(b) == WaitPaths{{b}});
  CHECK(find_deadlock(waits.from(b), chain({1})).keys.empty());
  waits.set(3, 7, waits.from(a));  // c calls a, b calls c
  waits.set(2, 8, waits.from(c));
  CHECK(waits.from(b) == WaitPaths{{b, c, a}});
  const auto of_a = find_deadlock(waits.from(b), chain({1}));
  CHECK(of_a.keys == std::vector<std::string>{"a", "b", "c"});
  CHECK_FALSE(of_a.is_victim);
  waits.set(1, 9, waits.from(b));
  CHECK(find_deadlock(waits.from(a), chain({3})).is_victim);
  CHECK_FALSE(find_deadlock(waits.from(c), chain({2})).is_victim);
  CHECK(find_deadlock(waits.from(b), chain({5, 1})).keys == of_a.keys);

  waits.set(2, 8, {});
  CHECK(waits.from(b) == WaitPaths{{b}});
}

TEST_CASE("a request that calls several keys at once waits for each of them") {
  CallWaits waits;
  waits.set(2, 1, {{c}});
  waits.set(2, 2, {{d, a}});
  CHECK(waits.from(b) == WaitPaths{{b, c}, {b, d, a}});
  CHECK(find_deadlock(waits.from(b), chain({1})).keys == std::vector<std::string>{"a", "b", "d"});
}

TEST_CASE("wait paths are limited in length and number") {
  CallWaits waits;
  waits.set(1, 1, {{b, a, b}});
  CHECK(waits.from(a) == WaitPaths{{a, b}});
  for (std::uint64_t i = 10; i < 100; ++i) waits.set(i, 0, waits.from({i - 1, "k"}));
  CHECK(waits.from({99, "k"}).front().size() < 20);
  for (std::uint64_t i = 0; i < 100; ++i) waits.set(5, i, {{c}});
  CHECK(waits.from({5, "k"}).size() < 10);
}

}  // namespace ringside::deadlock_test

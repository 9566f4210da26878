#include "daemon/base/fair_queue.hpp"

#include <catch2/catch.hpp>
#include <deque>

#include "daemon/base/rng.hpp"

namespace ringside::fair_queue_test {
namespace {

// An entry is one letter, which is also the name of its flow.
struct Queue : FairQueue<char, char> {
  using FairQueue::FairQueue;

  void add(std::string_view entries) {
    for (const char each : entries) push(each, each);
  }
  std::string pop_all() {
    std::string started;
    while (const auto next = pop()) started += *next;
    return started;
  }
};

}  // namespace

TEST_CASE("flows take turns, however long their backlogs are") {
  Queue queue({.slots = 1});
  queue.add("aaaaabbc");
  std::string order;
  for (; queue.waiting() > 0; queue.release(order.back())) order += queue.pop_all();
  CHECK(order == "abcabaaa");
  CHECK(queue.empty());
}

TEST_CASE("a flow of short work gets as much time in a slot as a flow of long work") {
  Queue queue({.slots = 1});
  queue.add("aaabbbbbbbbb");
  const Duration unit = GENERATE(Duration(Millis(10)), Duration(Millis(1)) / 10);
  std::string order;
  for (; queue.waiting() > 0; queue.release(order.back(), unit * (order.back() == 'a' ? 4 : 1)))
    order += queue.pop_all();
  CHECK(order == "abbbabbbabbb");
}

TEST_CASE("a stream of new flows doesn't starve a flow of long work") {
  Queue queue({.slots = 1});
  queue.add("aa");
  std::string order = queue.pop_all();
  for (char name = 'b'; name <= 'h'; ++name) {
    queue.push(name, name);
    queue.release(order.back(), Millis(order.back() == 'a' ? 40 : 10));
    order += queue.pop_all();
  }
  CHECK(order == "abcdefag");  // g is the first to arrive after the others have had 40 ms
}

TEST_CASE("the flows of a group share one turn, and take turns among themselves") {
  FairQueue<std::string> queue({.slots = 1, .group_separator = ':'});
  for (const char* name : {"g:1", "g:1", "g:2", "g:3", "a", "a", "a", "b"}) queue.push(name, name);
  std::string order;
  while (const auto next = queue.pop()) {
    order += *next + " ";
    queue.release(*next);
  }
  CHECK(order == "g:1 a b g:2 a g:3 a g:1 ");
}

TEST_CASE("a group gets as many slots as a single flow") {
  FairQueue<char> queue({.slots = 10, .group_separator = ':'});
  for (int i = 0; i < 100; ++i) {
    queue.push("g:" + std::to_string(i), 'g');
    queue.push("a", 'a');
  }
  std::string started;
  while (const auto next = queue.pop()) started += *next;
  CHECK(started == "gagagagaga");
}

TEST_CASE("the flows of one group leave half of the reserve to others") {
  FairQueue<char> queue({.slots = 2, .reserve = 4, .group_separator = ':'});
  int started = 0;
  for (int i = 0; i < 10; ++i) started += queue.try_acquire("g:" + std::to_string(i));
  CHECK(started == 4);
  queue.push("g:late", 'g');
  CHECK_FALSE(queue.can_pop());
  CHECK(queue.try_acquire("a"));
  queue.push("h:1", 'h');
  CHECK(queue.pop() == 'h');
}

TEST_CASE("a reserve of one slot can go to a group's second flow, but not to a crowd") {
  FairQueue<char> queue({.slots = 2, .reserve = 1, .group_separator = ':'});
  const bool is_crowd = GENERATE(false, true);
  REQUIRE((queue.try_acquire("g:1") && queue.try_acquire(is_crowd ? "g:2" : "g:1")));
  CHECK(queue.try_acquire("g:3") == !is_crowd);
}

TEST_CASE("the reserve goes to an idle flow although a group that holds less is waiting") {
  FairQueue<char, char> queue({.slots = 3, .reserve = 1, .group_reserve = FairLimits::GroupReserve::all});
  REQUIRE((queue.try_acquire('a', "small") && queue.try_acquire('b', "large") &&
           queue.try_acquire('c', "large")));
  queue.push('a', 'a', "small");
  queue.push('d', 'd', "large");
  CHECK(queue.pop() == 'd');
}

TEST_CASE("a flow with long work doesn't starve the rest of its group") {
  FairQueue<char> queue({.slots = 5, .group_separator = ':'});
  for (const char* name : {"g:hog", "g:hog", "g:hog", "g:hog", "other"}) REQUIRE(queue.try_acquire(name));
  for (int i = 0; i < 9; ++i) queue.push("other", 'o');
  queue.push("g:hog", 'h');
  queue.push("g:victim", 'v');
  queue.release("other");
  CHECK(queue.pop() == 'v');
}

TEST_CASE("a flow that returns a slot goes behind one that has arrived meanwhile") {
  Queue queue({.slots = 1});
  queue.add("aa");
  REQUIRE(queue.pop_all() == "a");
  queue.add("b");
  queue.release('a');
  CHECK(queue.pop_all() == "b");
}

TEST_CASE("a free slot goes to the flow that holds the fewest") {
  Queue queue({.slots = 4});
  queue.add("aaaaaa");
  REQUIRE(queue.pop_all() == "aaaa");
  queue.add("bbb");
  for (const char* expected : {"b", "b", "a"}) {
    queue.release('a');
    CHECK(queue.pop_all() == expected);
  }
}

TEST_CASE("the reserve only goes to flows that hold no slot") {
  Queue queue({.slots = 2, .reserve = 2});
  queue.add("aaa");
  REQUIRE(queue.pop_all() == "aa");
  CHECK(queue.try_acquire('b'));
  CHECK_FALSE(queue.try_acquire('b'));
  queue.add("ccd");
  CHECK(queue.pop_all() == "c");
}

TEST_CASE("a flow with a higher cost gets fewer slots, but some") {
  Queue queue({.slots = 10});
  queue.declare('a', 8);
  queue.add(std::string(20, 'a') + std::string(20, 'b'));
  CHECK(std::ranges::count(queue.pop_all(), 'a') == 2);
}

TEST_CASE("a flow at its own limit holds up no other, and a removed entry never starts") {
  Queue queue({.per_flow = 1});
  queue.add("aab");
  queue.remove(queue.push('c', 'c'));
  CHECK(queue.pop_all() == "ab");
  queue.set_flow_limit('a', 2);
  CHECK(queue.pop_all() == "a");
}

TEST_CASE("under random use the limits hold, no usable slot stays free, and each flow keeps its order") {
  constexpr FairLimits limits{.slots = 5, .reserve = 1, .per_flow = 3};
  FairQueue<std::pair<std::size_t, int>, std::size_t> queue(limits);
  std::array<std::deque<int>, 4> waiting;
  std::array<std::size_t, 4> running{};
  Rng rng(1);
  for (int step = 0; step < 5000; ++step) {
    const std::size_t flow = rng.below(waiting.size());
    if (running[flow] > 0 && rng.chance(3, 5)) {
      queue.release(flow);
      --running[flow];
    } else if (queue.try_acquire(flow)) {
      REQUIRE(waiting[flow].empty());
      ++running[flow];
    } else {
      queue.push(flow, {flow, waiting[flow].emplace_back(step)});
    }
    while (const auto next = queue.pop()) {
      REQUIRE(next->second == waiting[next->first].front());
      waiting[next->first].pop_front();
      ++running[next->first];
    }
    REQUIRE(queue.running() <= limits.slots + limits.reserve);
    for (std::size_t each = 0; each < waiting.size(); ++each) {
      const std::size_t usable = limits.slots + (running[each] == 0 ? limits.reserve : 0);
      REQUIRE((running[each] == queue.running(each) && running[each] <= limits.per_flow));
      REQUIRE((waiting[each].empty() || running[each] == limits.per_flow || queue.running() >= usable));
    }
  }
}

}  // namespace ringside::fair_queue_test

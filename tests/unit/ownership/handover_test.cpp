#include "daemon/ownership/handover.hpp"

#include <catch2/catch.hpp>

#include "daemon/base/limits.hpp"

namespace handover_test {

using namespace ringside::ownership;

TEST_CASE("requests and responses about held keys survive encoding, with any bytes in the keys") {
  const HeldQuestion question{4'294'967'295U, 7, "10.0.0.1:7700"};
  CHECK(read_held_question(to_text(question)) == question);
  const HeldAnswer answer{7, {"room 1", std::string("\0:\n\xff", 4), "12:x"}, {}};
  CHECK(read_held_answer(to_text(answer)) == answer);
  CHECK(read_held_answer(to_text(HeldAnswer{})) == HeldAnswer{});
  const HeldAnswer with_state{7, {"a"}, {";", "b"}}, only_in_use{7, {}, {"b"}};
  CHECK(read_held_answer(to_text(with_state)) == with_state);
  CHECK(read_held_answer(to_text(only_in_use)) == only_in_use);
  const HeldAnswer only_others{7, {}, {}, {"a:1"}};
  CHECK(read_held_answer(to_text(only_others)) == only_others);
}

TEST_CASE("a malformed request or response about held keys is refused") {
  for (const char* text : {"", " ", "x a:1", "7", "7 ", "7 a:1", "7 7 ", "99999999999 7 a:1"})
    CHECK_FALSE(read_held_question(text));
  for (const char* text : {"", "7", "7 5:abc", "7 abc", "7 -1:a", "7 3:abcd"})
    CHECK_FALSE(read_held_answer(text));
}

TEST_CASE("a page of held keys is full before its text exceeds the limit") {
  const std::string key(GENERATE(1000U, ringside::limits::key_bytes), 'k');
  HeldAnswer page{.keys = std::vector((ringside::limits::held_page_bytes - 1) / page_bytes(key), key)};
  CHECK(next_page(page).empty());
  CHECK(to_text(page).size() <= ringside::limits::held_page_bytes + to_text(HeldAnswer{}).size());
  page.keys.push_back(key);
  CHECK(next_page(page) == key);
}

}  // namespace handover_test

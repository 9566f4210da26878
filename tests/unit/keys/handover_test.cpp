#include "daemon/keys/handover.hpp"

#include <catch2/catch.hpp>

namespace handover_test {

using namespace ringside::keys;

TEST_CASE("requests and responses about held keys survive encoding, with any bytes in the keys") {
  const HeldQuestion question{4'294'967'295U, "10.0.0.1:7700"};
  CHECK(read_held_question(to_text(question)) == question);
  const HeldAnswer answer{7, {"room 1", std::string("\0:\n\xff", 4), "12:x"}, {}};
  CHECK(read_held_answer(to_text(answer)) == answer);
  CHECK(read_held_answer(to_text(HeldAnswer{})) == HeldAnswer{});
  const HeldAnswer with_state{7, {"a"}, {";", "b"}}, only_in_use{7, {}, {"b"}};
  CHECK(read_held_answer(to_text(with_state)) == with_state);
  CHECK(read_held_answer(to_text(only_in_use)) == only_in_use);
}

TEST_CASE("a malformed request or response about held keys is refused") {
  for (const char* text : {"", " ", "x a:1", "7", "7 ", "99999999999 a:1"})
    CHECK_FALSE(read_held_question(text));
  for (const char* text : {"", "7", "7 5:abc", "7 abc", "7 -1:a", "7 3:abcd"})
    CHECK_FALSE(read_held_answer(text));
}

}  // namespace handover_test

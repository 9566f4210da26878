// ASCII is skipped a word at a time, so each sequence is tried at each place in a word.
#include "daemon/base/utf8.hpp"

#include <catch2/catch.hpp>

namespace utf8_test {

TEST_CASE("a sequence is valid UTF-8 or not, whatever ASCII is around it") {
  const auto [sequence, is_valid] = GENERATE(table<const char*, bool>({
      {"", true},
      {"\xc3\xa9", true},
      {"\xf4\x8f\xbf\xbf", true},
      {"\x80", false},              // no first byte
      {"\xe2\x82", false},          // no last one
      {"\xc0\xaf", false},          // overlong
      {"\xed\xa0\x80", false},      // a surrogate
      {"\xf4\x90\x80\x80", false},  // above U+10FFFF
  }));
  for (std::size_t before = 0; before <= 17; ++before)
    for (std::size_t after = 0; after <= 9; ++after) {
      const std::string text = std::string(before, 'x') + sequence + std::string(after, 'x');
      CAPTURE(text);
      CHECK(ringside::is_utf8(text) == is_valid);
    }
}

}  // namespace utf8_test

#include "proto/http2/huffman.hpp"

#include <array>
#include <cstdint>

namespace ringside::http2 {
namespace {

constexpr std::size_t symbols = 257;
constexpr std::size_t eos = 256;
constexpr unsigned longest = 30;

// The code length in bits of each byte value, then of EOS (end of string). The lengths determine the codes,
// which are canonical: ordered by length, then by symbol, each code is the previous one plus one.
constexpr std::array<std::uint8_t, symbols> lengths = {
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28,
    28, 28, 28, 28, 28, 28, 6,  10, 10, 12, 13, 6,  8,  11, 10, 10, 8,  11, 8,  6,  6,  6,  5,  5,  5,  6,
    6,  6,  6,  6,  6,  6,  7,  8,  15, 6,  12, 10, 13, 6,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,
    7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  8,  7,  8,  13, 19, 13, 14, 6,  15, 5,  6,  5,  6,  5,  6,  6,
    6,  5,  7,  7,  6,  6,  6,  5,  6,  7,  6,  5,  5,  6,  7,  7,  7,  7,  7,  15, 11, 14, 13, 28, 20, 22,
    20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23,
    22, 23, 23, 24, 22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22,
    23, 23, 20, 22, 22, 22, 23, 22, 22, 23, 26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25,
    19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22,
    25, 25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26, 30,
};

// The codes of one length: the first code, and where their symbols start in `order`.
struct Row {
  std::uint32_t first_code = 0;
  std::uint16_t first_symbol = 0, count = 0;
};
struct Table {
  std::array<Row, longest + 1> rows{};
  std::array<std::uint16_t, symbols> order{};
  // Lookup table for short codes, indexed by the next eight bits. Length 0: the code is longer.
  struct Short {
    std::uint8_t symbol = 0, length = 0;
  };
  std::array<Short, 256> shorts{};
};

constexpr Table table = [] {
  Table made;
  std::uint32_t code = 0;
  std::uint16_t at = 0;
  for (unsigned length = 1; length <= longest; ++length) {
    code <<= 1;
    Row& row = made.rows[length];
    row.first_code = code;
    row.first_symbol = at;
    for (std::size_t symbol = 0; symbol < symbols; ++symbol) {
      if (lengths[symbol] != length) continue;
      made.order[at++] = static_cast<std::uint16_t>(symbol);
      ++row.count;
      if (length <= 8) {
        const std::uint32_t first = code << (8 - length);
        for (std::uint32_t i = 0; i < 1U << (8 - length); ++i)
          made.shorts[first + i] = {static_cast<std::uint8_t>(symbol), static_cast<std::uint8_t>(length)};
      }
      ++code;
    }
  }
  return made;
}();

}  // namespace

bool decode_huffman(std::string_view code, std::string& out) {
  out.clear();
  std::uint64_t bits = 0;  // only the lowest `unread` bits count
  unsigned unread = 0;
  std::size_t at = 0;
  for (;;) {
    while (unread <= 56 && at < code.size()) {
      bits = bits << 8 | static_cast<unsigned char>(code[at++]);
      unread += 8;
    }
    if (unread == 0) return true;
    const auto ahead = [&](unsigned count) {  // peeks at `count` bits, padded with 1-bits past the end
      if (unread >= count)
        return static_cast<std::uint32_t>(bits >> (unread - count) & ((1ULL << count) - 1));
      const std::uint64_t rest = bits & ((1ULL << unread) - 1);
      return static_cast<std::uint32_t>(rest << (count - unread) | ((1ULL << (count - unread)) - 1));
    };
    const auto quick = table.shorts[ahead(8)];
    if (quick.length != 0 && quick.length <= unread) {
      out.push_back(static_cast<char>(quick.symbol));
      unread -= quick.length;
      continue;
    }
    bool found = false;
    for (unsigned length = 9; !found && length <= longest && length <= unread; ++length) {
      const Row& row = table.rows[length];
      const std::uint32_t offset = ahead(length) - row.first_code;  // an underflow also exceeds row.count
      if (offset >= row.count) continue;
      const std::size_t symbol = table.order[row.first_symbol + offset];
      if (symbol == eos) return false;
      out.push_back(static_cast<char>(symbol));
      unread -= length;
      found = true;
    }
    // The remaining bits match no code. They are valid only as final padding: at most seven bits, all 1.
    if (!found) return unread < 8 && ahead(unread) == (1U << unread) - 1;
  }
}

}  // namespace ringside::http2

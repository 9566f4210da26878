// FarmHash's Fingerprint32 in PL/pgSQL. A row must be stored under its key's slice, which PostgreSQL has no function
// for. The hash is frozen (ring/slice.hpp), and a test compares this version with the library's.
//
// The SQL is generated because helper functions in the store's schema would be slower, and could be overloaded by
// anyone who may create functions there.
#include "daemon/enqueue/function.hpp"

namespace ringside::enqueue {
namespace {

// An SQL expression of type bigint, whose value is an unsigned 32-bit number. The operators wrap around.
struct Word {
  std::string sql;
};

Word low_bits(const std::string& sql) {
  return {"((" + sql + ") & 4294967295)"};
}
Word operator+(const Word& a, const Word& b) {
  return low_bits(a.sql + " + " + b.sql);
}
Word operator^(const Word& a, const Word& b) {
  return {"(" + a.sql + " # " + b.sql + ")"};
}
Word operator>>(const Word& a, int bits) {
  return {"(" + a.sql + " >> " + std::to_string(bits) + ")"};
}
// With the factor as a signed number, the product has the same low bits and can't overflow a bigint.
Word operator*(const Word& a, std::uint32_t factor) {
  return low_bits(a.sql + " * " + std::to_string(static_cast<std::int32_t>(factor)));
}
Word rotate_right(const Word& a, int bits) {
  return low_bits((a >> bits).sql + " | (" + a.sql + " << " + std::to_string(32 - bits) + ")");
}
// The four bytes of the key at this offset, in little-endian order.
Word word_at(const std::string& offset) {
  std::string sql;
  for (int i = 0; i < 4; ++i)
    sql += std::string(i == 0 ? "" : " + ") + "get_byte(key_bytes, " + offset + " + " + std::to_string(i) +
           ")::bigint * " + std::to_string(1 << 8 * i);
  return {"(" + sql + ")"};
}

constexpr std::uint32_t first_factor = 0xcc9e2d51, second_factor = 0x1b873593;

Word scramble(const Word& a) {
  return rotate_right(a * first_factor, 17) * second_factor;
}
Word stir(const Word& h) {
  return rotate_right(h, 19) * 5 + Word{std::to_string(0xe6546b64)};
}
Word mix(const Word& a, const Word& h) {
  return stir(h ^ scramble(a));
}

}  // namespace

std::string slice_block() {
  const Word a{"a"}, b{"b"}, c{"c"}, d{"d"}, e{"e"}, f{"f"}, g{"g"}, h{"h"}, size{"size::bigint"};
  std::string sql;
  const auto line = [&sql](const std::string& text) { sql += "  " + text + "\n"; };
  const auto set = [&line](const Word& variable, const Word& value) {
    line("  " + variable.sql + " := " + value.sql + ";");
  };
  const auto finish = [&] {
    set(h, (h ^ (h >> 16)) * 0x85ebca6b);
    set(h, (h ^ (h >> 13)) * 0xc2b2ae35);
    set(h, h ^ (h >> 16));
  };

  line(
      "DECLARE size integer := length(key_bytes); a bigint; b bigint; c bigint; d bigint; e bigint; f "
      "bigint; g bigint; h bigint;");
  line("BEGIN IF size <= 4 THEN b := 0; c := 9; FOR i IN 0 .. size - 1 LOOP");
  set(b, b * first_factor + Word{"((get_byte(key_bytes, i) # 128) - 128)"});  // the byte is signed
  set(c, c ^ b);
  line("END LOOP;");
  set(h, mix(size, c));
  set(h, mix(b, h));
  finish();

  line("ELSIF size <= 12 THEN");
  set(a, size + word_at("0"));
  set(b, size * 5 + word_at("size - 4"));
  set(c, Word{"9"} + word_at("(size / 2 & 4)"));
  set(h, mix(a, size * 5));
  set(h, mix(b, h));
  set(h, mix(c, h));
  finish();

  line("ELSIF size <= 24 THEN");
  for (const auto& [variable, offset] :
       {std::pair(a, "size / 2 - 4"), {b, "4"}, {c, "size - 8"}, {d, "size / 2"}, {e, "0"}, {f, "size - 4"}})
    set(variable, word_at(offset));
  set(h, d * first_factor + size);
  set(a, rotate_right(a, 12) + f);
  set(h, mix(c, h) + a);
  set(a, rotate_right(a, 3) + c);
  set(h, mix(e, h) + a);
  set(a, rotate_right(a + f, 12) + d);
  set(h, mix(b, h) + a);
  finish();

  line("ELSE");
  for (const auto& [variable, offset] :
       {std::pair(a, "size - 4"), {b, "size - 8"}, {c, "size - 16"}, {d, "size - 12"}, {e, "size - 20"}})
    set(variable, word_at(offset));
  set(f, size * first_factor);
  set(h, mix(a, size));
  set(h, mix(c, h));
  set(g, mix(b, f));
  set(g, mix(d, g));
  set(f, rotate_right(f + scramble(e), 19) + Word{"113"});
  line("FOR i IN 0 .. size - 21 BY 20 LOOP");
  for (const auto& [variable, offset] :
       {std::pair(a, "i"), {b, "i + 4"}, {c, "i + 8"}, {d, "i + 12"}, {e, "i + 16"}})
    set(variable, word_at(offset));
  set(h, mix(d, h + a) + e);
  set(g, mix(c, g + b) + a);
  set(f, mix(b + e * first_factor, f + c) + d + g);
  set(g, g + f);
  line("END LOOP;");
  for (const Word& each : {g, f}) {
    set(each, rotate_right(rotate_right(each, 11) * first_factor, 17) * first_factor);
    set(h, rotate_right(stir(h + each), 17) * first_factor);
  }
  line("END IF;");
  set({"key_slice"}, h >> (32 - ring::slice_bits));
  line("END;");
  return sql;
}

}  // namespace ringside::enqueue

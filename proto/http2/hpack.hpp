// HPACK (RFC 7541): decoder and encoder. Each end of a connection has one of each. They must process all
// heads in the order of sending, including those that are refused afterwards.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "proto/http/names.hpp"
#include "proto/http2/hpack_table.hpp"

namespace ringside::http2 {

struct HpackField {
  std::string_view name, value;
  http::Name known = http::Name::other;
  // Valid in HTTP/2 (RFC 9113 8.2.1): the name is a lower-case token, behind a colon for pseudo-fields; the
  // value has no control bytes and no white space at its ends.
  bool well_formed = true;
};

class HpackDecoder {
 public:
  // Starts a block. Call next() until it returns false.
  void begin(std::string_view block) noexcept;
  // False: the block has ended, or an error. The views live until the next call, and no longer than the
  // block.
  bool next(HpackField&);
  [[nodiscard]] bool failed() const noexcept { return failed_; }  // a compression error: close the connection

 private:
  bool number(unsigned prefix_bits, std::size_t& value) noexcept;
  bool text(std::string& scratch, std::string_view& out);
  bool indexed(std::size_t index, HpackField&);
  bool literal(std::size_t name_index, bool keep, HpackField&);
  bool resize(std::size_t bytes);
  bool fail() noexcept {
    failed_ = true;
    return false;
  }

  DynamicTable table_;
  const char* at_ = nullptr;
  const char* end_ = nullptr;
  bool failed_ = false, seen_field_ = false;
  std::string name_, value_;  // of a Huffman-coded field; a name that was copied from an entry
};

class HpackEncoder {
 public:
  // Applies the other side's SETTINGS_HEADER_TABLE_SIZE. The table never exceeds the initial 4,096 bytes.
  void limit(std::size_t bytes);
  // Call before the fields of each head.
  void begin(std::string& out);
  enum class Kind : std::uint8_t {
    common,      // added to the table
    single_use,  // never indexed, here and at later hops (6.2.3)
    whole,       // `index` stands for name and value
  };
  static constexpr std::uint8_t not_looked_up = 0xff;
  // `name` is in lower case. `index`: of the name in the static table, 0 if it is not there. With an index
  // the name may be empty.
  void add(std::string& out, std::string_view name, std::string_view value, Kind kind,
           std::uint8_t index = not_looked_up);

 private:
  [[nodiscard]] std::size_t find(std::string_view name, std::string_view value,
                                 std::uint32_t hash) const noexcept;
  void remember(std::string_view name, std::string_view value, std::uint32_t hash);
  // Whether the entry is still in the table. Entries are numbered from 1; the numbers may wrap.
  [[nodiscard]] bool is_kept(std::uint32_t number) const noexcept {
    return number != 0 && inserted_ - number < table_.count();
  }

  DynamicTable table_;
  std::vector<std::uint32_t> places_;  // by hash: the number of an entry
  std::uint32_t inserted_ = 0;
  std::size_t least_limit_ = table_bytes;  // the smallest since the last head; it must be sent too (4.2)
  bool limit_changed_ = false;
};

}  // namespace ringside::http2

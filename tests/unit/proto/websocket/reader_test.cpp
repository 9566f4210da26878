// The reader unmasks in blocks. tests/cluster/sockets/test_frames.py has the other rules of RFC 6455.
#include "proto/websocket/reader.hpp"

#include <catch2/catch.hpp>

namespace websocket_reader_test {

using namespace ringside::websocket;

TEST_CASE("a payload is unmasked wherever its frame is cut") {
  const std::string mask = "\x37\xfa\x21\x3d";
  for (std::size_t size = 0; size <= 50; ++size) {
    std::string payload, bytes = std::string{'\x82', static_cast<char>(mask_bit | size)} + mask;
    for (std::size_t i = 0; i < size; ++i) {
      payload += static_cast<char>(7 * i);
      bytes += static_cast<char>(payload[i] ^ mask[i % mask_bytes]);
    }
    for (std::size_t cut = 0; cut < bytes.size(); ++cut) {
      CAPTURE(size, cut);
      FrameReader reader(size);
      std::string_view input = std::string_view(bytes).substr(0, cut);
      REQUIRE(!reader.next(input, true));
      input = std::string_view(bytes).substr(cut - input.size());
      CHECK(reader.next(input, true).value().data == payload);
    }
  }
}

}  // namespace websocket_reader_test

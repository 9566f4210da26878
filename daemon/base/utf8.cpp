#include "daemon/base/utf8.hpp"

#include <algorithm>
#include <boost/locale/utf.hpp>

namespace ringside {

bool is_utf8(std::string_view text) noexcept {
  namespace utf = boost::locale::utf;
  for (auto at = std::ranges::find_if(text, [](char c) { return (c & 0x80) != 0; }); at != text.end();)
    if (!utf::is_valid_codepoint(utf::utf_traits<char>::decode(at, text.end()))) return false;
  return true;
}

}  // namespace ringside

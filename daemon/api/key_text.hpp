// The JSON representation of keys. A key is any 1 to 4096 bytes, but JSON strings are UTF-8. A key that is
// not UTF-8 is percent-encoded and marked with "key_encoding": "percent", so that no two keys look the same.
#pragma once

#include <string>
#include <string_view>

namespace ringside::api {

struct KeyText {
  std::string text;
  bool percent = false;
};
[[nodiscard]] KeyText key_text(std::string_view key);

}  // namespace ringside::api

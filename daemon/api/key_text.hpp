// The JSON representation of keys. A key is any 1 to 4096 bytes, but JSON strings are UTF-8. A key that is
// not UTF-8 is percent-encoded and marked with "key_encoding": "percent", so that no two keys look the same.
#pragma once

#include <string>
#include <string_view>

#include "daemon/base/utf8.hpp"
#include "proto/http/message.hpp"

namespace ringside::api {

struct KeyText {
  std::string text;
  bool percent = false;
};
[[nodiscard]] inline KeyText key_text(std::string_view key) {
  if (is_utf8(key)) return {std::string(key), false};
  return {http::percent_encode(key), true};
}

}  // namespace ringside::api

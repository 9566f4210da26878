// Reads a key that the client gives explicitly in a header. Ringside-Key holds the key's literal bytes, and
// Ringside-Key-Bin holds a binary key in base64, like gRPC's binary metadata.
#pragma once

#include <string>

#include "proto/http/message.hpp"

namespace ringside::routes {

// The result of looking for a key, or a part of one.
enum class Found : std::uint8_t {
  yes,
  no,
  bad,  // present, but invalid
};

// Reads the request's key into `text`. With Found::bad, `text` is the error; with Found::no it is unchanged.
// Several keys in one request are an error: another proxy or the app might use a different one.
Found header_key(const http::RequestHead&, std::string& text);

// Returns why the key is invalid, or an empty string if it is valid.
std::string key_validation_error(const std::string& key);

}  // namespace ringside::routes

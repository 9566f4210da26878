// The heads of /proxy/req, by which ringpop-node sends an HTTP request through TChannel
// (proto/spec/forwarding.md, "Owners that are ringpop-node"): arg2 is a head as JSON, arg3 the body.
//
// JSON holds text, but HTTP fields hold bytes. Each byte of a field value becomes the code point of the same
// number, as in the http module of Node.js. Repeated fields follow that module's rules. Ring keys are UTF-8
// and are not converted. All sizes are limited, and what HTTP cannot carry is refused. No I/O.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "proto/wire/error.hpp"

namespace ringside::ringpop {

using wire::Parsed;

inline constexpr std::string_view proxy_endpoint = "/proxy/req";
// Values of `type` in an error response to /proxy/req. Each means that the request certainly reached no app.
inline constexpr std::string_view invalid_checksum = "ringpop.request-proxy.invalid-checksum";
inline constexpr std::string_view invalid_key = "ringpop.request-proxy.invalid-key";
inline constexpr std::string_view too_many_requests = "ringpop.request-proxy.too-many-requests";

using ProxyFields = std::vector<std::pair<std::string, std::string>>;  // names in lower case; order kept

struct ProxyRequest {
  std::string method;
  std::string url;  // path and query
  ProxyFields fields;
  std::string http_version = "1.1";
  // The checksum of the sender's ring. ringpop-node omits it until its ring has changed once.
  std::optional<std::uint32_t> checksum{};
  std::vector<std::string> keys{};
  friend bool operator==(const ProxyRequest&, const ProxyRequest&) = default;
};

struct ProxyResponse {
  int status = 200;
  ProxyFields fields;
  friend bool operator==(const ProxyResponse&, const ProxyResponse&) = default;
};

struct ProxyLimits {
  std::size_t head_bytes = 256 * 1024;  // size of the head as JSON
  std::size_t fields = 100;
  std::size_t field_bytes = 64 * 1024;  // total size of all fields' names and values
  std::size_t url_bytes = 16 * 1024;
  std::size_t method_bytes = 32;
  std::size_t keys = 1000;
  std::size_t key_bytes = 4096;  // size of one key
};

// Encodes a head as JSON. ProxyRequest::keys must be UTF-8: an invalid byte becomes U+FFFD, changing the key.
std::string encode(const ProxyRequest&);
std::string encode(const ProxyResponse&);

// Decode a JSON head. A JSON field that is null counts as missing. A request needs `method` and `url`. Its
// other JSON fields, and all those of a response, are optional.
Parsed<ProxyRequest> decode_proxy_request(std::string_view head, const ProxyLimits& = {});
Parsed<ProxyResponse> decode_proxy_response(std::string_view head, const ProxyLimits& = {});

}  // namespace ringside::ringpop

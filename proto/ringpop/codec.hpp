// JSON codec for messages.hpp. Decoding is lenient, because existing peers require it (proto/spec/ringpop.md:
// missing fields, nulls, unknown fields, trailing white space). Encoding is strict: integers as integers,
// `changes` never null, no empty labels, a tombstone as faulty with "tombstone": true.
#pragma once

#include <string>
#include <string_view>

#include "proto/ringpop/messages.hpp"
#include "proto/wire/error.hpp"

namespace ringside::ringpop {

using wire::Parsed;

inline constexpr std::string_view service = "ringpop";
inline constexpr std::string_view join_endpoint = "/protocol/join";
inline constexpr std::string_view ping_endpoint = "/protocol/ping";
inline constexpr std::string_view ping_req_endpoint = "/protocol/ping-req";

// Limits for decoding one body. The daemon sets `changes_max` to limits::members (daemon/base/limits.hpp).
struct DecodeLimits {
  std::size_t changes_max = 4096;
  std::size_t labels_max = 32;        // labels per Change; ringpop-go allows 5, Temporal's fork 10
  std::size_t label_bytes_max = 256;  // longest key or value of a label
};

std::string encode(const Request&);   // the body (arg3) of the call
std::string encode(const Response&);  // the body of the response; a Rejection as {"type","message"}
std::string_view endpoint(const Request&) noexcept;

// Decodes the body of a call to `endpoint`. An unknown endpoint gives WireErrc::unexpected.
// `left_out` gets the number of changes that were skipped because they are malformed or over a limit.
Parsed<Request> decode_request(std::string_view endpoint, std::string_view body, const DecodeLimits& = {},
                               std::size_t* left_out = nullptr);
// Decodes a response body. With `app_error` (the TChannel response has code 1), the result is a Rejection.
Parsed<Response> decode_response(std::string_view endpoint, bool app_error, std::string_view body,
                                 const DecodeLimits& = {}, std::size_t* left_out = nullptr);

}  // namespace ringside::ringpop

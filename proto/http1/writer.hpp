// Writes HTTP/1.1. Heads are built from the parsed form, never copied: one space after the colon, CRLF, one
// framing field. All functions append to the caller's buffer.
#pragma once

#include <string>
#include <string_view>

#include "proto/http/message.hpp"

namespace ringside::http1 {

// Writes a request head. Generates Host from `authority`, Content-Length or Transfer-Encoding from `framing`,
// "Connection: close" from `keep_alive`, and "Connection: upgrade" and Upgrade from `upgrade`. head.fields
// must not contain any of the generated fields.
void write(std::string& out, const http::RequestHead& head);
// Writes a response head. If `to_http10` is set, the client speaks HTTP/1.0, so the body is never chunked.
// A status without a body (1xx, 204, 304) gets neither Content-Length nor Transfer-Encoding.
void write(std::string& out, const http::ResponseHead& head, bool to_http10 = false);

void write_chunk(std::string& out, std::string_view data);  // skips empty data, which would end the body
void write_last_chunk(std::string& out, const http::Trailers& trailers = {});

[[nodiscard]] std::string_view reason_phrase(int status) noexcept;  // "" when unknown

}  // namespace ringside::http1

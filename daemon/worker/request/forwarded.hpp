// X-Forwarded-For, -Proto, -Host and Forwarded (RFC 7239) tell an app the path of a request before it reached
// the entry node. Pure; the rules are in proto/spec/forwarding.md, section "Header fields".
#pragma once

#include <string>
#include <string_view>

#include "daemon/worker/downstream/client.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

// Storage for new values of these fields. It must outlive the head that they are put into.
struct ForwardedStore {
  std::string addresses, elements;
};

// With `append`, keeps the received fields and adds this client to them. Otherwise changes nothing.
void append_forwarded(http::RequestHead&, const Client&, ForwardedStore& store);

// With `replace`, take_passport() has dropped the received fields, and the app learns only the client's
// address and whether it used TLS. Both travel in the forwarding metadata until this call.
void put_forwarded(http::RequestHead&, std::string_view address, bool secured);

// Whether the first proxy reports that its client used TLS, in X-Forwarded-Proto or in `proto` of the first
// element of Forwarded (RFC 7239 5.4). Call it after take_passport(), which drops these fields if their
// sender is not trusted.
[[nodiscard]] bool is_forwarded_from_tls(const http::RequestHead&);

}  // namespace ringside::worker

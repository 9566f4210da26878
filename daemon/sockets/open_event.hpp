// Validates a client's handshake, and turns it into the headers of the socket's events. No I/O happens here.
#pragma once

#include "daemon/worker/request/handshake.hpp"
#include "daemon/worker/request/route.hpp"

namespace ringside::sockets {

inline constexpr std::string_view ttl_field = "Ringside-Socket-TTL";
// Parses Ringside-Socket-TTL like worker::parse_ttl(). Returns nullopt if the value is empty or malformed.
[[nodiscard]] std::optional<Millis> socket_ttl_of(std::string_view);

// Returns the reason to reject the handshake, if any. This includes an origin check, because a browser sends
// its cookies with a handshake no matter which page started it.
[[nodiscard]] std::optional<api::Problem> validate_handshake(const http::RequestHead&, const routes::Rule&,
                                                             const worker::Client&, bool has_body);
// Builds the request that delivers the socket's `open` event to the app. The result points into `handshake`.
[[nodiscard]] http::RequestHead open_event_of(const http::RequestHead& handshake);
// Returns the name under which a client's events take turns with those of other clients. Addresses are hashed to a fixed
// number of names, so that many clients can't crowd out other work (McKenney, "Stochastic Fairness Queueing", 1990).
[[nodiscard]] std::string flow_of_client(const std::string& address);
// A socket's later events must pass the app's host and CSRF checks, so they get the handshake's Host and
// forwarding headers, and that site's origin. describe_client() serialises these and the client's flow into a string that is
// stored with the socket. restore_client() adds them to an event's head, which then points into `client`.
[[nodiscard]] std::string describe_client(const http::RequestHead& for_app, std::string_view app_origin,
                                          std::string_view flow);
void restore_client(http::RequestHead& for_app, std::string_view client);

}  // namespace ringside::sockets

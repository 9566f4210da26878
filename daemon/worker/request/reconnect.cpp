#include "daemon/worker/request/reconnect.hpp"

#include "daemon/base/retry_after.hpp"
#include "daemon/worker/request/handshake.hpp"
#include "proto/http/syntax.hpp"
#include "proto/websocket/frames.hpp"

namespace ringside::worker {

// Clients that read events with fetch() can see the status and act on it, so they get the real error. They
// are told apart by `Cache-Control: no-cache`, which only an EventSource sends by default.
Reconnects reconnects(const http::RequestHead& head, bool is_socket_route) {
  if (head.method != "GET") return Reconnects::no;
  const bool has_nonce = http::find(head.fields, "sec-websocket-key").has_value();
  if (is_socket_route) return has_nonce ? Reconnects::websocket : Reconnects::event_source;
  if (asks_for_websocket(head)) return has_nonce ? Reconnects::websocket : Reconnects::no;
  return is_handshake(head) && http::find(head.fields, "cache-control") == "no-cache"
             ? Reconnects::event_source
             : Reconnects::no;
}

bool is_transient(int status, std::optional<api::Code> code) {
  using enum api::Code;
  if (code == not_owner || code == state_changed) return true;
  if (code == effect_refused || code == app_protocol || code == peer_has_no_http) return false;
  return status == 429 || (status >= 502 && status <= 504);
}

api::Response ask_to_reconnect(const http::RequestHead& head, Reconnects client, const Refusal& refusal,
                               Rng& rng) {
  const std::string cause = refusal.code ? std::string(api::row(*refusal.code).name)
                                         : "the app responded with " + std::to_string(refusal.status);
  api::Response response{.status = 200};
  if (client == Reconnects::websocket) {
    response = accepting_response(head, {});
    // A browser fails the connection unless the server chooses one of the subprotocols that it has offered.
    if (auto offered = http::find(head.fields, "sec-websocket-protocol"))
      response.headers.emplace_back("Sec-WebSocket-Protocol", http::next_element(*offered));
    const bool restarts = refusal.code == api::Code::draining;
    response.body = websocket::close_frame(restarts ? websocket::service_restart : websocket::try_again_later,
                                           cause, false);
  } else {
    // The client uses this delay for all its later reconnects, so a long Retry-After is capped.
    const Millis wait =
        std::clamp<Millis>(refusal.retry_after, limits::reconnect_time, limits::reconnect_time_max);
    response.content_type = "text/event-stream";
    response.body = ": " + cause + "\nretry: " + std::to_string(with_jitter(wait, rng).count()) + "\n\n";
    response.headers = {{"Cache-Control", "no-store"}, {"X-Accel-Buffering", "no"}};
    // An EventSource also gives up after a failed CORS check, so allow any origin. The page only learns that
    // we are busy or, on a socket route whose origin check it has already passed, the app's status.
    if (const auto origin = http::find(head.fields, http::Name::origin))
      response.headers.insert(response.headers.end(), {{"Access-Control-Allow-Origin", std::string(*origin)},
                                                       {"Access-Control-Allow-Credentials", "true"}});
  }
  if (refusal.code) response.headers.emplace_back("Ringside-Error", cause);
  return response;
}

}  // namespace ringside::worker

#include "daemon/worker/downstream/turn_away.hpp"

#include <sys/socket.h>

#include <array>
#include <string>

#include "daemon/api/problem.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/worker/downstream/api_request.hpp"
#include "proto/http1/writer.hpp"

namespace ringside::worker {
namespace {

std::string make_answer() {
  const api::Response response =
      api::render({.code = api::Code::overloaded,
                   .detail = "as many connections of clients are open on this worker as it takes"});
  http::ResponseHead head = head_of(response);
  head.keep_alive = false;
  std::string out;
  http1::write(out, head);
  return out + response.body;
}

void tell(Context& context, std::string_view event, std::string_view from, std::size_t limit,
          std::string_view remedy) {
  if (!context.turned_away.due(Clock::now())) return;
  obs::log(obs::Level::warn, event,
           {{"from", from},
            {"cause", "a worker takes " + std::to_string(limit) + " connections, and as many are open"},
            {"remedy", remedy}});
}

constexpr std::string_view client_remedy =
    "let clients reuse their connections, or raise `workers`: each worker takes so many";

}  // namespace

// This never waits for the client. It reads what the client has already sent: closing with unread bytes
// causes a reset, which can overtake the response.
void turn_away(Context& context, net::Socket socket, const Client& client) {
  context.metrics.clients_refused.add();
  tell(context, "client_refused", client.address, context.client_limits.connections, client_remedy);
  if (client.secured) return;
  static const std::string answer = make_answer();
  std::array<char, 4096> unread;
  (void)::recv(socket.native_handle(), unread.data(), unread.size(), MSG_DONTWAIT);
  (void)::send(socket.native_handle(), answer.data(), answer.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
}

void turn_away(Context& context, Caller caller) {
  switch (caller) {
    case Caller::client:
      context.metrics.clients_refused.add();
      return tell(context, "client_refused", "listen.tchannel", limits::client_connections, client_remedy);
    case Caller::member:
      context.metrics.member_calls_refused.add();
      return tell(context, "peer_refused", "listen.peer", limits::peer_connections,
                  "see which members dial so often: `ringside members`");
  }
}

}  // namespace ringside::worker

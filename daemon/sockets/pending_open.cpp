#include "daemon/sockets/pending_open.hpp"

#include "daemon/base/retry_after.hpp"
#include "daemon/sockets/limits.hpp"
#include "daemon/sockets/model/connection.hpp"
#include "daemon/sockets/model/registries.hpp"
#include "daemon/sockets/open_event.hpp"
#include "daemon/worker/request/reconnect.hpp"

namespace ringside::sockets {

// A handshake should time out before a proxy in front of us does, because an EventSource gives up for good after the
// proxy's 504. All we know about that proxy is that it tolerates a pause of ingress.ping_interval, so that is the time
// for one attempt. In a crowd the handshake may take twice as long, which by default is still less than the usual minute.
PendingOpen::PendingOpen(worker::Context& context, worker::ClientRequest& request,
                         const http::RequestHead& head, worker::Route route, const worker::Client& client)
    : context_(context),
      request_(request),
      client_(client),
      route_(std::move(route)),
      bytes_(sizeof(PendingOpen) + 3 * head.target.size()) {
  head_.assign(head);
  for (const http::Field& field : head.fields)
    bytes_ += sizeof(field) + field.name.size() + field.value.size();
  route_.turn = routes::TurnMode::exclusive;

  const Millis idle = std::max<Millis>(context.config.ingress.ping_interval, limits::socket_open_time);
  const std::optional<Millis> given = route_.matched->rule.timeout;
  Millis time = given.value_or(std::min(2 * idle, context.config.forward.timeout));
  if (time == Millis::zero()) time = limits::timeout_max;
  attempt_time_ = given ? time : std::min(idle, time);
  deadline_ = Clock::now() + time;
  // The wait leaves time for the app. Otherwise, under sustained overload, every open would time out while it runs.
  waits_until = deadline_ - time / 10;
}

void PendingOpen::forward(Instant now, SocketId id) {
  const std::string event = to_string(SocketEvent{SocketEvent::Kind::open, id});
  route_.feature_field = {event_field, event};
  route_.timeout = std::clamp(std::chrono::ceil<Millis>(deadline_ - now), Millis(1), attempt_time_);
  is_in_flight_ = true;
  request_.forward(open_event_of(head_.get()), route_, client_);
}

void PendingOpen::turn_away(api::Code code) {
  sockets::turn_away(context_, request_, head_.get(), code);
}

// Both errors mean that nothing was stored, and that the key will have room again once it has caught up.
bool PendingOpen::schedule_retry(Instant now, std::string_view error) {
  const api::CodeRow* const row = api::find_row(error);
  if (row == nullptr || (row->code != api::Code::outbox_full && row->code != api::Code::key_queue_full))
    return false;
  const Instant due = now + with_jitter(short_backoff(failures_++), context_.rng);
  if (due >= waits_until) return false;
  retry_at = due;
  is_in_flight_ = false;
  return true;
}

void turn_away(worker::Context& context, worker::ClientRequest& request, const http::RequestHead& head,
               api::Code code) {
  context.metrics.sockets_refused.add();
  const auto kind =
      worker::asks_for_websocket(head) ? worker::Reconnects::websocket : worker::Reconnects::event_source;
  request.turn_away(ask_to_reconnect(head, kind, {503, code}, context.rng));
}

}  // namespace ringside::sockets

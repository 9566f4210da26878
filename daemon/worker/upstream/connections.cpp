// Sends each attempt of a request to this node's app or to another member. The entry node is the member that
// the client is connected to. The "holder" is the member that a key is pinned to, regardless of the ring. An
// "offer" asks a member that doesn't own the key to serve the request unless its load is too high.
#include "daemon/worker/upstream/connections.hpp"

#include "daemon/worker/exchange/load.hpp"
#include "daemon/worker/exchange/own_response.hpp"

namespace ringside::worker {

using api::Code;
using forward::Outcome;

Connections::Connections(Context& context, std::shared_ptr<AppCapacity> capacity, std::size_t worker)
    : breakers(context),
      peers(context),
      app(context, std::move(capacity), worker),
      context_(context),
      app_links_(context, [this] { update_app_links_metric(); }),
      ringpop_(context) {}

void Connections::on_view() {
  breakers.review();
  peers.on_view();
  app.on_view();
  ringpop_.on_view();
}

void Connections::leave_app() {
  app.leave();
  app_links_.leave();
}

void Connections::update_app_links_metric() {
  context_.metrics.app_connections.set(std::ssize(app_links_));
}

void Connections::to_app(HttpExchange& exchange, bool is_resent) {
  if (!is_resent) {
    context_.metrics.requests_local.add();
    context_.load->count(context_.self_address, exchange.request().key);
  }
  exchange.compose(UpstreamHead::Towards::app);
  if (context_.view->app_settings.protocol != config::AppProtocol::h2c)
    app.start(exchange, exchange.request_body().empty(), exchange.forwarding().was_sent_before());
  else if (!app_links_.accepts_head_size(exchange.head()))
    return exchange.answer(
        {.code = Code::bad_request,
         .detail = "the request headers are larger than the app's server accepts",
         .status = 431,
         .remedy = "Send fewer or shorter headers, or raise the limit of the app's server."});
  else if (app_links_.start(exchange, context_.view->app_addresses))
    update_app_links_metric();
  else
    return exchange.answer({Code::overloaded, "the app cannot accept more streams"});
  exchange.send_buffered_body();
}

// Sends the request to the owner, or through another member (a detour) if this node cannot reach the owner.
// If connections to the owner have failed repeatedly, the request waits for another owner or is refused.
void Connections::to_member(HttpExchange& exchange, std::string_view owner_address) {
  const IncomingRequest& request = exchange.request();
  const auto& config = context_.config.forward;
  const bool is_offer = exchange.attempt().has_alternative;
  const bool allows_detour =
      (request.node.empty() || request.is_sticky || request.calls(&Endpoint::may_be_relayed)) && !is_offer &&
      request.metadata.hops + 2 <= config.max_hops;
  const auto decision = breakers.ask(owner_address, allows_detour);
  Attempt& attempt = exchange.attempt();
  attempt.is_detour = decision.verdict == Breakers::Verdict::detour;
  attempt.address = attempt.is_detour ? decision.relay_address : owner_address;
  if (attempt.is_detour) context_.metrics.detours.add();

  // A relay makes only one attempt for a detour. If that fails, the request goes back to wait at its sender,
  // which may find another relay. A request that may already have run stays here, because the sender would
  // fail it.
  const forward::Routing& routing = exchange.forwarding().routing();
  const bool prefers_sender = request.metadata.came_as_detour && !routing.executed_maybe();
  const bool relay_has_tried = prefers_sender && decision.has_failed && routing.attempts() > 1;
  if ((decision.verdict != Breakers::Verdict::send || relay_has_tried) && !attempt.is_detour) {
    const std::string why = receiver_of(request, routing) + " has failed " +
                            std::to_string(config.breaker.failures) + " times in a row (forward.breaker)";
    // The entry node or the key's owner may be able to reach a member that this node can't
    // (stages/affinity.hpp).
    const bool to_holder = routing.to_holder();
    const bool is_in_handover = request.has_turns(context_) && (to_holder || routing.rerouted()) &&
                                !routing.executed_maybe() && exchange.can_resend_body();
    const bool may_return_to_sender = is_in_handover || (to_holder && request.metadata.direct != Direct::no);
    const bool has_other_route =
        (request.from_member && may_return_to_sender) || (to_holder && !request.metadata.holder.empty());
    if ((decision.verdict == Breakers::Verdict::hold && !prefers_sender) || is_offer || has_other_route)
      return exchange.failed(Outcome::not_sent, why);
    return exchange.answer(
        {.code = Code::circuit_open, .detail = why, .retry_after_s = breakers.retry_after_s(owner_address)});
  }
  const Fault* const fault = context_.fault_towards(attempt.address);
  if (fault == nullptr) return start_on_link(exchange);
  exchange.forwarding().fault_injected(fault_ends_at(*fault, Clock::now()), fault->drop);
  exchange.set_timer();
}

void Connections::after_delay(HttpExchange& exchange, bool lost) {
  if (!lost) return start_on_link(exchange);
  constexpr auto why = "dropped by an injected fault (/v1/faults)";
  breakers.failed(exchange.attempt().address, why);
  exchange.failed(Outcome::not_executed, why);
}

void Connections::start_on_link(HttpExchange& exchange) {
  const IncomingRequest& request = exchange.request();
  const forward::Routing& routing = exchange.forwarding().routing();
  const std::string& address = exchange.attempt().address;
  const PeerKind kind = api::kind_of(*context_.view, address);
  if (kind == PeerKind::ringpop_go)
    return exchange.answer({Code::peer_has_no_http, receiver_of(request, routing) + " runs ringpop-go"});

  const bool to_ringpop_node = kind == PeerKind::ringpop_node, end = exchange.request_body().empty();
  exchange.compose(to_ringpop_node ? UpstreamHead::Towards::ringpop_node : UpstreamHead::Towards::ringside);
  bool is_at_limit = false;
  if (to_ringpop_node)
    ringpop_.start(exchange, address, end);
  else
    peers.start(exchange, address, end, is_at_limit);
  if (is_at_limit)
    return exchange.limit_reached(Code::overloaded, context_.metrics.full_owner,
                                  std::to_string(context_.config.forward.in_flight_per_owner) +
                                      " requests to " + receiver_of(request, routing) +
                                      " are in flight (forward.in_flight_per_owner)");
  if (!exchange.attempt().active())
    return exchange.failed(Outcome::not_sent, "it is not responding at the moment");
  context_.metrics.requests_forwarded.add();
  if (routing.attempts() > 1) context_.metrics.retries.add();
  context_.load->count(routing.owner_address(), request.key);
  exchange.send_buffered_body();
}

void Connections::answered(HttpExchange& exchange) {
  const forward::Routing& routing = exchange.forwarding().routing();
  if (routing.rerouted()) context_.metrics.reroutes.add();
  if (!routing.local() && !exchange.attempt().is_detour) breakers.answered(routing.owner_address());
}

void Connections::detour_failed(HttpExchange& exchange) {
  breakers.avoid_relay(exchange.forwarding().routing().owner_address(), exchange.attempt().address);
}

}  // namespace ringside::worker

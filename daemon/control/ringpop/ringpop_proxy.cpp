#include "daemon/control/ringpop/ringpop_proxy.hpp"

#include <algorithm>
#include <boost/asio/post.hpp>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/control/peer_calls.hpp"
#include "daemon/obs/log.hpp"
#include "proto/ringpop/codec.hpp"

namespace ringside::control {
namespace {

using net::ProxyResult;

void answer(const net::CallResponder& responder, ProxyResult&& answer) {
  responder.answer_app(answer.code, std::move(answer.head), std::move(answer.body));
}

}  // namespace

// Checks that the sender has the same ring, and then that this node owns the keys, as ringpop-node does. A
// mismatch is counted. It is refused only if ringpop.enforce_checksum or ringpop.enforce_keys demands it.
std::optional<ProxyResult> RingpopProxy::refusal_for(const ringpop::ProxyRequest& head,
                                                     const api::View& view) {
  if (head.checksum != view.ring->checksum()) {
    metrics_.proxy_checksums_differ.add();
    if (config_.ringpop.enforce_checksum)
      return net::proxy_refusal(ringpop::invalid_checksum,
                                "the sender has a different ring: its checksum is " +
                                    (head.checksum ? std::to_string(*head.checksum) : "not known") +
                                    ", here it is " + std::to_string(view.ring->checksum()));
  }
  const auto unowned_key = std::ranges::find_if(head.keys, [&view](const auto& key) {
    const auto owner = view.ring->owner(key);
    return !owner || view.ring->server(*owner).address != view.address;
  });
  if (unowned_key == head.keys.end()) return std::nullopt;
  metrics_.proxy_keys_differ.add();
  if (!config_.ringpop.enforce_keys) return std::nullopt;
  return net::proxy_refusal(ringpop::invalid_key,
                            "the key '" + *unowned_key + "' is not owned by " + view.address);
}

void RingpopProxy::receive(net::IncomingCall&& call, const api::View& view) {
  metrics_.proxy_ingress.add();
  auto head = ringpop::decode_proxy_request(call.request.arg2);
  auto refusal = head ? refusal_for(*head, view)
                      : net::proxy_refusal("ringside.bad-request", "need a header that says what is asked");
  if (refusal) {
    obs::log(obs::Level::debug, "proxy_refused", {{"peer", call.peer}, {"cause", refusal->body}});
    return answer(call.responder, std::move(*refusal));
  }
  const std::size_t bytes = call.request.arg3.size();
  if (in_flight_ >= limits::proxy_in_flight || buffered_bytes_ + bytes > limits::proxy_buffered_bytes) {
    metrics_.proxy_refused.add();
    return answer(call.responder, net::proxy_overload("this node has too many requests in flight"));
  }
  buffered_bytes_ += bytes;
  metrics_.proxy_in_flight.set(static_cast<std::int64_t>(++in_flight_));
  auto done = [this, &io = io_, alive = std::weak_ptr(alive_), responder = call.responder,
               bytes](ProxyResult response) {
    boost::asio::post(io, [this, alive, responder, bytes, response = std::move(response)]() mutable {
      if (alive.expired()) return;
      buffered_bytes_ -= bytes;
      metrics_.proxy_in_flight.set(static_cast<std::int64_t>(--in_flight_));
      answer(responder, std::move(response));
    });
  };
  serve_({.head = std::move(*head),
          .body = std::move(call.request.arg3),
          .peer = std::move(call.peer),
          .deadline = call.deadline,
          .done = std::move(done)});
}

void RingpopProxy::send(net::ProxyCall&& call) {
  auto request = make_call(ringpop::service, ringpop::proxy_endpoint, "raw", ringpop::service,
                           std::move(call.head), std::move(call.body));
  request.checksum = tchannel::ChecksumType::crc32c;  // as ringpop-node does
  peers_.call(call.address, std::move(request), call.deadline, std::move(call.done), net::Lane::app);
}

}  // namespace ringside::control

#include "daemon/control/membership/swim_transport.hpp"

#include <algorithm>
#include <span>
#include <variant>

#include "daemon/base/limits.hpp"
#include "daemon/control/peer_calls.hpp"
#include "daemon/obs/log.hpp"
#include "proto/ringpop/codec.hpp"

namespace ringside::control {
namespace {

constexpr std::string_view addressee_header = "ringside_to";  // names the member that a call is meant for
constexpr std::string_view load_header = "ringside_load";
constexpr ringpop::DecodeLimits decode_limits{.changes_max = limits::members};
constexpr std::uint8_t ok = 0;
constexpr std::uint8_t application_error = 1;

bool certificate_has_name(const GossipPeer& speaker, const std::string& name) {
  return std::ranges::find(speaker.names, name) != speaker.names.end();
}

std::string name_mismatch_error(const GossipPeer& speaker, std::string_view name) {
  return "it speaks for " + std::string(name) + ", and its certificate is for " + speaker.names.front();
}

std::string impersonation_in_records(const GossipPeer& speaker, std::span<const ringpop::Change> changes) {
  for (const auto& change : changes) {
    if (change.address != speaker.address) continue;
    for (const auto& [key, name] : change.labels)
      if (key == ringpop::identity_label && !certificate_has_name(speaker, name))
        return name_mismatch_error(speaker, name);
  }
  return {};
}

// The member records in a request or a response.
std::span<const ringpop::Change> records_of(const auto& message) {
  const auto of_body = [](const auto& body) -> std::span<const ringpop::Change> {
    if constexpr (requires { body.changes; }) return body.changes;
    if constexpr (requires { body.membership; }) return body.membership;
    return {};
  };
  return std::visit(of_body, message);
}

}  // namespace

std::string check_impersonation(const GossipPeer& speaker, const ringpop::Request& request,
                                const NameOf& name_of) {
  if (speaker.names.empty()) return {};
  const auto& source =
      std::visit([](const auto& body) -> const std::string& { return body.source; }, request);
  if (source != speaker.address)
    return "it speaks for " + source + ", and says that it listens at " +
           (speaker.address.empty() ? "no address" : speaker.address);
  if (const auto name = name_of(source); !name.empty() && !certificate_has_name(speaker, name))
    return name_mismatch_error(speaker, name);
  return impersonation_in_records(speaker, records_of(request));
}

std::string check_impersonation(const GossipPeer& speaker, const ringpop::Response& response) {
  return speaker.names.empty() ? std::string() : impersonation_in_records(speaker, records_of(response));
}

bool SwimTransport::serves(std::string_view endpoint) noexcept {
  return endpoint == ringpop::join_endpoint || endpoint == ringpop::ping_endpoint ||
         endpoint == ringpop::ping_req_endpoint;
}

void SwimTransport::send(swim::Send&& send) {
  if (silent_)
    return peers_.fail_later([this, call = send.call](const net::CallResult& result) {
      events_.response(call, make_error_code(result.error().code));
    });
  if (std::holds_alternative<ringpop::Ping>(send.body)) metrics_.pings_sent.add();
  if (std::holds_alternative<ringpop::PingReq>(send.body)) metrics_.ping_reqs_sent.add();
  const auto endpoint = ringpop::endpoint(send.body);
  auto request =
      make_call(ringpop::service, endpoint, "json", ringpop::service, "{}", ringpop::encode(send.body));
  if (!send.addressee.empty()) request.headers.emplace_back(addressee_header, send.addressee);
  // A ping must prove that the member's address is reachable, so it uses a connection that this node dialled.
  const bool is_ping = std::holds_alternative<ringpop::Ping>(send.body);
  if (std::string load = is_ping ? events_.own_load() : ""; !load.empty())
    request.headers.emplace_back(load_header, std::move(load));
  peers_.call(
      send.to, std::move(request), send.deadline,
      [this, call = send.call, to = send.to, endpoint](net::CallResult result) {
        on_answer(call, to, endpoint, std::move(result));
      },
      net::Lane::gossip, is_ping ? net::TchannelPeers::Over::dialled : net::TchannelPeers::Over::any);
}

void SwimTransport::on_answer(CallId call, const std::string& to, std::string_view endpoint,
                              net::CallResult result) {
  if (!result) {
    obs::log(obs::Level::debug, "call_failed",
             {{"peer", to}, {"endpoint", endpoint}, {"cause", result.error().message}});
    return events_.response(call, make_error_code(result.error().code));
  }
  std::size_t skipped_records = 0;
  auto response =
      ringpop::decode_response(endpoint, result->code != ok, result->arg3, decode_limits, &skipped_records);
  metrics_.refused_malformed.add(skipped_records);
  if (!response) {
    metrics_.gossip_errors.add();
    obs::log(obs::Level::warn, "bad_answer",
             {{"peer", to}, {"endpoint", endpoint}, {"cause", net::text_of(response.error())}});
  } else if (const auto fault = check_impersonation({to, peers_.peer_names(to)}, *response); !fault.empty()) {
    events_.misbehaved(to, fault);
  } else {
    return events_.response(call, std::move(*response));
  }
  events_.response(call, make_error_code(Errc::bad_message));
}

void SwimTransport::receive(net::IncomingCall&& call) {
  std::size_t skipped_records = 0;
  const auto request =
      ringpop::decode_request(call.request.arg1, call.request.arg3, decode_limits, &skipped_records);
  metrics_.refused_malformed.add(skipped_records);
  if (!request) {
    metrics_.gossip_errors.add();
    obs::log(obs::Level::debug, "bad_request",
             {{"endpoint", call.request.arg1}, {"cause", net::text_of(request.error())}});
    return reject(call.responder, "ringside.bad-request",
                  "cannot read the body: " + net::text_of(request.error()));
  }
  if (const auto fault = check_impersonation({call.peer, call.peer_names}, *request, events_.name_of);
      !fault.empty()) {
    events_.misbehaved(call.peer, fault);
    return reject(call.responder, "ringside.not-its-name", fault);
  }
  if (std::holds_alternative<ringpop::Join>(*request)) metrics_.joins_received.add();
  if (std::holds_alternative<ringpop::Ping>(*request)) metrics_.pings_received.add();
  if (std::holds_alternative<ringpop::PingReq>(*request)) metrics_.ping_reqs_received.add();
  if (const auto addressee = tchannel::find(call.request.headers, addressee_header);
      !addressee.empty() &&
      !events_.is_for_us(addressee, call.peer, std::holds_alternative<ringpop::Join>(*request)))
    return reject(call.responder, swim::other_member_rejection, "another member has this address now");
  if (const auto load = tchannel::find(call.request.headers, load_header); !load.empty())
    events_.load(call.peer, load);
  const ReplyId id{next_reply_++};
  waiting_.emplace(id, std::move(call.responder));
  events_.request(id, *request);
}

void SwimTransport::reply(swim::Reply&& reply) {
  const auto item = waiting_.extract(reply.to);
  if (item.empty()) return;
  const bool rejected = std::holds_alternative<ringpop::Rejection>(reply.body);
  item.mapped().answer(rejected ? application_error : ok, ringpop::encode(reply.body));
}

}  // namespace ringside::control

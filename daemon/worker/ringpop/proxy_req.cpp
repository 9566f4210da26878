// Exchanges HTTP requests with ringpop-node members, which wrap them in the TChannel call /proxy/req. An
// exchange (HttpExchange) routes one request and relays its response.
#include "daemon/worker/ringpop/proxy_req.hpp"

#include <boost/asio/post.hpp>
#include <charconv>
#include <utility>
#include <vector>

#include "daemon/api/api.hpp"
#include "daemon/api/reads.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/utf8.hpp"
#include "daemon/worker/request/fields.hpp"
#include "proto/http/syntax.hpp"
#include "proto/ringpop/codec.hpp"

namespace ringside::worker {
namespace {

constexpr int too_many_requests_status = 429;

ringpop::Rejection rejection_of(std::string_view body) {
  auto decoded = ringpop::decode_response({}, true, body);
  return decoded ? std::get<ringpop::Rejection>(std::move(*decoded)) : ringpop::Rejection{};
}

constexpr std::uint8_t tchannel_ok = 0;

}  // namespace

// --- one call

void RingpopClientStream::send_body(std::string_view data) {
  if (exceeds_limit_ || exchange() == nullptr) return;
  if (body_.size() + data.size() > limits::proxy_body_bytes) {
    exceeds_limit_ = true;
    return client_.post_to_stream(id_, [](RingpopClientStream& stream) {
      stream.end_attempt().answer(
          {api::Code::body_too_large, "a request body for a ringpop-node is limited to " +
                                          std::to_string(limits::proxy_body_bytes) + " bytes"});
    });
  }
  counted_bytes_ += data.size();
  client_.buffered_bytes_ += data.size();
  body_.append(data);
}

void RingpopClientStream::send_end(const http::Trailers&) {  // /proxy/req has no place for trailers
  if (!exceeds_limit_ && exchange() != nullptr) post_call();
}

void RingpopClientStream::post_call() {
  const http::RequestHead& from = exchange()->head();
  ringpop::ProxyRequest head;
  head.method = from.method;
  head.url = from.target;
  head.fields.emplace_back("host", from.authority);
  for (const auto& field : from.fields) head.fields.emplace_back(field.name, field.value);
  if (from.framing.kind != http::BodyKind::none)
    head.fields.emplace_back("content-length", std::to_string(body_.size()));
  head.checksum = client_.context_.view->ring->checksum();
  if (is_utf8(exchange()->request().key)) head.keys.push_back(exchange()->request().key);
  client_.context_.metrics.proxy_egress.add();
  auto post_back = [&io = client_.context_.io, &client = client_, id = id_](net::CallResult result) {
    boost::asio::post(io, [&client, id, result = std::move(result)]() mutable {
      const auto found = client.in_flight_.find(id);
      if (found != client.in_flight_.end()) found->second->on_call_result(std::move(result));
    });
  };
  client_.context_.control->proxy({.address = address_,
                                   .head = ringpop::encode(head),
                                   .body = std::move(body_),
                                   .deadline = exchange()->forwarding().deadline(),
                                   .done = post_back});
}

void RingpopClientStream::on_call_result(net::CallResult result) {
  auto& metrics = client_.context_.metrics;
  if (result && result->code == 0) {
    metrics.proxy_send_success.add();
    return relay_response(std::move(*result));
  }
  metrics.proxy_send_error.add();
  using forward::Outcome;
  if (!result)
    return end_attempt().failed(
        result.error().maybe_executed ? Outcome::maybe_executed : Outcome::not_executed,
        result.error().message);
  // The response has TChannel code 1: the peer's own checks refused the request, or its app failed.
  const auto rejection = rejection_of(result->arg3);
  const std::string why = rejection.message.empty() ? "it responded with an error" : rejection.message;
  const bool has_other_ring =
      rejection.type == ringpop::invalid_checksum || rejection.type == ringpop::invalid_key;
  end_attempt().failed(has_other_ring ? Outcome::ring_differs : Outcome::maybe_executed, why);
}

void RingpopClientStream::relay_response(tchannel::CallResponse&& answer) {
  auto decoded = ringpop::decode_proxy_response(answer.arg2);
  if (!decoded)
    return end_attempt().answer({api::Code::app_error, "the ringpop-node's response has malformed headers"});
  const bool refusal = decoded->status == too_many_requests_status && decoded->fields.empty();
  if (refusal && rejection_of(answer.arg3).type == ringpop::too_many_requests)
    return end_attempt().answer(
        {api::Code::overloaded, "the owner, a ringpop-node, has too many requests in flight"});
  reply_ = std::move(*decoded);
  reply_body_ = std::move(answer.arg3);
  std::erase_if(reply_.fields, [](const auto& field) { return is_ringside_field(field.first); });

  http::ResponseHead head;
  head.status = reply_.status;
  for (const auto& [name, value] : reply_.fields) head.fields.push_back({name, value});
  if (exchange()->request().to_head()) {
    head.framing.length = http::length_unknown;
    if (const auto length = http::find(head.fields, http::Name::content_length))
      std::from_chars(length->data(), length->data() + length->size(), head.framing.length);
  } else if (!http::has_no_body(reply_.status)) {
    head.framing = {http::BodyKind::length, reply_body_.size()};
  }
  const bool end = head.framing.kind == http::BodyKind::none || reply_body_.empty();
  if (end) return end_attempt().reply(head, true);
  response_began_ = true;
  exchange()->reply(head, false);
  more_reply();
}

void RingpopClientStream::more_reply() {
  while (exchange() != nullptr && response_began_) {
    const std::string_view piece =
        std::string_view(reply_body_).substr(relayed_bytes_, exchange()->reply_room());
    if (piece.empty()) return;
    relayed_bytes_ += piece.size();
    exchange()->reply_body(piece);
    if (exchange() != nullptr && relayed_bytes_ == reply_body_.size()) end_attempt().reply_end({});
  }
}

void RingpopClientStream::cancel() {
  client_.discard(*this);
}

HttpExchange& RingpopClientStream::end_attempt() {
  client_.discard(*this);
  return detach();
}

// --- all calls of a worker

void RingpopClient::start(HttpExchange& exchange, std::string_view address, bool end) {
  const std::uint64_t id = next_id_++;
  auto& stream = in_flight_[id];
  stream = std::make_unique<RingpopClientStream>(*this, id, exchange, std::string(address));
  if (buffered_bytes_ > limits::proxy_buffered_bytes) {
    stream->exceeds_limit_ = true;
    post_to_stream(id, [](RingpopClientStream& refused) {
      refused.end_attempt().answer(
          {api::Code::overloaded, "too many bodies are buffered for members that run ringpop-node"});
    });
  } else if (end) {
    stream->post_call();
  } else {  // the call needs the whole body, and accepted() lets the client send it
    post_to_stream(id, [](RingpopClientStream& waiting) { waiting.exchange()->accepted(); });
  }
}

void RingpopClient::on_view() {
  std::vector<std::uint64_t> dead;  // collected first: a failing call may start another
  for (const auto& [id, stream] : in_flight_) {
    if (stream->response_began_) continue;  // this call's response has already arrived
    const api::MemberView* member = api::member_at(*context_.view, stream->address_);
    if (member == nullptr || member->status == ringpop::Status::faulty ||
        member->status == ringpop::Status::tombstone)
      dead.push_back(id);
  }
  for (const std::uint64_t id : dead) {
    const auto found = in_flight_.find(id);
    if (found != in_flight_.end() && found->second->exchange() != nullptr)
      found->second->end_attempt().failed(forward::Outcome::maybe_executed,
                                          "the cluster has declared it faulty");
  }
}

void RingpopClient::post_to_stream(std::uint64_t id, void (*action)(RingpopClientStream&)) {
  boost::asio::post(context_.io, [this, id, action] {
    const auto found = in_flight_.find(id);
    if (found != in_flight_.end()) action(*found->second);
  });
}

void RingpopClient::discard(RingpopClientStream& stream) {
  const auto found = in_flight_.find(stream.id_);
  if (found == in_flight_.end()) return;
  buffered_bytes_ -= stream.counted_bytes_;
  context_.batch.delete_later(std::move(found->second), nullptr);
  in_flight_.erase(found);
}

RingpopServerRequest::RingpopServerRequest(RingpopServer& server, std::uint64_t id,
                                           net::ProxiedRequest request)
    : server_(server),
      id_(id),
      request_(std::move(request)),
      timer_(server.context_.timers,
             [this] {
               exchange_.leave();
               fail_without_retry("the response did not finish within the call's ttl");
             }),
      exchange_(server.context_, *this) {}

void RingpopServerRequest::start() {
  http::RequestHead head;
  head.method = request_.head.method;
  head.target = request_.head.url;
  for (const auto& [name, value] : request_.head.fields) {
    if (name == "host") {
      head.authority = value;
    } else {
      head.fields.push_back({name, value});
    }
  }
  if (!head.authority.empty() && !http::is_authority(head.authority))
    return answer(net::proxy_refusal("ringside.bad-request", "the Host header is malformed"));
  const bool with_body = !request_.body.empty() || http::find(head.fields, http::Name::content_length) ||
                         http::find(head.fields, http::Name::transfer_encoding);
  if (with_body) head.framing = {http::BodyKind::length, request_.body.size()};
  timer_.at(request_.deadline);
  // A call with several keys becomes one request without a key, because a request can have only one.
  const auto& keys = request_.head.keys;
  exchange_->start_from_ringpop(head, keys.size() == 1 ? keys.front() : std::string(), request_.peer,
                                request_.deadline, request_.body.empty());
  more_body();
}

void RingpopServerRequest::send_reply(const http::ResponseHead& head, bool end) {
  reply_.status = head.status;
  ringside_error_ = http::find(head.fields, http::Name::ringside_error).value_or("");
  for (const auto& field : head.fields) reply_.fields.emplace_back(field.name, field.value);
  const bool has_head_length = head.framing.kind == http::BodyKind::none && request_.head.method == "HEAD" &&
                               head.framing.length != http::length_unknown;
  if (has_head_length) reply_.fields.emplace_back("content-length", std::to_string(head.framing.length));
  if (end) send_reply_end({});
}

void RingpopServerRequest::send_reply_body(std::string_view data) {
  if (exceeds_limit_) return;
  if (reply_body_.size() + data.size() <= limits::proxy_body_bytes) {
    reply_body_.append(data);
    return;
  }
  exceeds_limit_ = true;  // leave() is posted, because the exchange must not end inside its own callback
  boost::asio::post(server_.context_.io, [&server = server_, id = id_] {
    const auto found = server.in_flight_.find(id);
    if (found == server.in_flight_.end()) return;
    found->second->exchange_.leave();
    found->second->send_reply_end({});
  });
}

void RingpopServerRequest::send_reply_end(const http::Trailers&) {  // /proxy/req has no trailers
  if (exceeds_limit_)
    return fail_without_retry("a response to a ringpop-node is limited to " +
                              std::to_string(limits::proxy_body_bytes) + " bytes");
  // A refusal (TChannel code 1) makes ringpop-node retry the call regardless of its method. So a ringside
  // error is sent as a refusal only if no app can have run the request. Everything else is sent with code
  // `tchannel_ok`.
  const auto* row = ringside_error_.empty() ? nullptr : api::find_row(ringside_error_);
  if (row == nullptr || row->executed_maybe)
    return answer({tchannel_ok, ringpop::encode(reply_), std::move(reply_body_)});
  if (row->code == api::Code::overloaded || row->code == api::Code::key_queue_full)
    return answer(net::proxy_overload("this node has too many requests in flight"));
  answer(net::proxy_refusal("ringside." + std::string(row->name),
                            std::string(row->title) + ". " + std::string(row->remedy)));
}

// Fails a request that the app has received. The error is a normal response, so the caller does not retry.
void RingpopServerRequest::fail_without_retry(const std::string& detail) {
  const auto& view = *server_.context_.view;
  const api::Response response =
      api::render({.code = api::Code::app_error, .detail = detail, .owner = view.name});
  ringpop::ProxyResponse head{response.status, {{"content-type", std::string(response.content_type)}}};
  for (const auto& [name, value] : response.headers) head.fields.emplace_back(name, value);
  answer({tchannel_ok, ringpop::encode(head), response.body});
}

void RingpopServerRequest::answer(net::ProxyResult answer) {
  if (std::exchange(answered_, true)) return;
  timer_.cancel();
  request_.done(std::move(answer));
  server_.discard(*this);
}

void RingpopServer::serve(net::ProxiedRequest request) {
  const std::uint64_t id = next_id_++;
  auto& served = in_flight_[id];
  served = std::make_unique<RingpopServerRequest>(*this, id, std::move(request));
  served->start();
}

void RingpopServer::discard(RingpopServerRequest& served) {
  const auto found = in_flight_.find(served.id_);
  context_.batch.delete_later(std::move(found->second), nullptr);
  in_flight_.erase(found);
  on_idle_();
}

}  // namespace ringside::worker

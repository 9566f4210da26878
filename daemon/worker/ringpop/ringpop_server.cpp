#include "daemon/worker/ringpop/ringpop_server.hpp"

#include <algorithm>
#include <boost/asio/post.hpp>
#include <utility>

#include "daemon/api/api.hpp"
#include "daemon/base/limits.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::worker {
namespace {

constexpr std::uint8_t ok = 0;

}  // namespace

RingpopServerRequest::RingpopServerRequest(RingpopServer& server, std::uint64_t id,
                                           net::ProxiedRequest request)
    : server_(server),
      id_(id),
      request_(std::move(request)),
      timer_(server.context_.timers,
             [this] {
               exchange_.leave();
               fail_executed("the reply did not end within the call's ttl");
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
    return answer(net::proxy_refusal("ringside.bad-request", "the host field is malformed"));
  const bool with_body = !request_.body.empty() || http::find(head.fields, http::Name::content_length) ||
                         http::find(head.fields, http::Name::transfer_encoding);
  if (with_body) head.framing = {http::BodyKind::length, request_.body.size()};
  timer_.at(request_.deadline);
  // With several keys there is still one request to the app, so it gets no key.
  const auto& keys = request_.head.keys;
  exchange_->start_from_ringpop(head, keys.size() == 1 ? keys.front() : std::string(), request_.peer,
                                request_.deadline, request_.body.empty());
  more_body();
}

void RingpopServerRequest::more_body() {
  while (exchange_->active() && given_ < request_.body.size()) {
    const auto piece = std::string_view(request_.body).substr(given_, exchange_->body_room());
    if (piece.empty()) return;
    given_ += piece.size();
    exchange_->body(piece);
  }
  if (exchange_->active() && !exchange_->body_finished()) exchange_->body_end({});
}

void RingpopServerRequest::send_reply(const http::ResponseHead& head, bool end) {
  reply_.status = head.status;
  refused_ = http::find(head.fields, http::Name::ringside_error).value_or("");
  for (const auto& field : head.fields) reply_.fields.emplace_back(field.name, field.value);
  const bool announced = head.framing.kind == http::BodyKind::none && request_.head.method == "HEAD" &&
                         head.framing.length != http::length_unknown;
  if (announced) reply_.fields.emplace_back("content-length", std::to_string(head.framing.length));
  if (end) send_reply_end({});
}

void RingpopServerRequest::send_reply_body(std::string_view data) {
  if (over_cap_) return;
  if (reply_body_.size() + data.size() <= limits::proxy_body_bytes) {
    reply_body_.append(data);
    return;
  }
  over_cap_ = true;  // the rest is posted: the exchange must not end inside its own callback
  boost::asio::post(server_.context_.io, [&server = server_, id = id_] {
    const auto found = server.open_.find(id);
    if (found == server.open_.end()) return;
    found->second->exchange_.leave();
    found->second->send_reply_end({});
  });
}

void RingpopServerRequest::send_reply_end(const http::Trailers&) {  // /proxy/req has no place for them
  if (over_cap_)
    return fail_executed("towards a ringpop-node a reply has at most " +
                         std::to_string(limits::proxy_body_bytes) + " bytes");
  if (!refused_.empty()) return answer_refusal();
  answer({ok, ringpop::encode(reply_), std::move(reply_body_)});
}

// Sends ringside's own response instead of the app's. ringpop-node repeats every call that returns code 1,
// whatever its method. So that code is used only if the request surely reached no app.
void RingpopServerRequest::answer_refusal() {
  const auto* row = api::find_row(refused_);
  if (row == nullptr || row->executed_maybe)
    return answer({ok, ringpop::encode(reply_), std::move(reply_body_)});
  if (row->code == api::Code::overloaded || row->code == api::Code::key_queue_full)
    return answer(net::proxy_overload("this node has too many requests under way"));
  answer(net::proxy_refusal("ringside." + std::string(row->name),
                            std::string(row->title) + ". " + std::string(row->remedy)));
}

void RingpopServerRequest::abort_reply() {
  fail_executed("the app's reply broke off");
}

// The app has received the request. The error is sent as a normal response, so that it is not repeated.
void RingpopServerRequest::fail_executed(const std::string& detail) {
  const auto& view = *server_.context_.view;
  const api::Response response =
      api::render({.code = api::Code::app_error, .detail = detail, .owner = view.name});
  ringpop::ProxyResponse head{response.status, {{"content-type", std::string(response.content_type)}}};
  for (const auto& [name, value] : response.headers) head.fields.emplace_back(name, value);
  answer({ok, ringpop::encode(head), response.body});
}

void RingpopServerRequest::answer(net::ProxyAnswer answer) {
  if (std::exchange(answered_, true)) return;
  timer_.cancel();
  request_.done(std::move(answer));
  server_.discard(*this);
}

void RingpopServer::serve(net::ProxiedRequest request) {
  const std::uint64_t id = next_id_++;
  auto& served = open_[id];
  served = std::make_unique<RingpopServerRequest>(*this, id, std::move(request));
  served->start();
}

void RingpopServer::discard(RingpopServerRequest& served) {
  const auto found = open_.find(served.id_);
  context_.batch.delete_later(std::move(found->second), nullptr);
  open_.erase(found);
  on_idle_();
}

}  // namespace ringside::worker

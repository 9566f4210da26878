// Exchanges HTTP requests with ringpop-node members, which wrap HTTP in a TChannel call
// (proto/spec/forwarding.md, "Owners that are ringpop-node"). The call is a single message, so the request
// body is buffered, up to a limit, and sent once it is complete. The response also arrives in one piece, and
// is passed on as fast as the client reads it. The control thread owns the connections, so calls are posted
// to it and it posts the responses back.
//
// An exchange (HttpExchange) routes one request and relays its response. Each try at sending the request is
// an attempt.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>

#include "daemon/net/proxy.hpp"
#include "daemon/net/timers.hpp"
#include "daemon/worker/exchange/exchange_handle.hpp"
#include "daemon/worker/exchange/http_exchange.hpp"

namespace ringside::worker {

class RingpopClient;

// One attempt to send a request to a ringpop-node.
class RingpopClientStream final : public Upstream, public net::Deletable {
 public:
  RingpopClientStream(RingpopClient& calls, std::uint64_t id, HttpExchange& exchange, std::string address)
      : calls_(calls), id_(id), address_(std::move(address)) {
    attach(exchange.attempt());
  }
  void send_body(std::string_view) override;
  void send_end(const http::Trailers&) override;
  [[nodiscard]] std::size_t body_backlog() const override { return 0; }  // the body is buffered
  [[nodiscard]] bool sent() const override { return true; }
  void more_reply() override;
  void cancel() override;

 private:
  friend class RingpopClient;
  void post_call();
  // Handles the result of the call, and passes a successful one to take_reply().
  void take_answer(net::CallResult);
  void take_reply(tchannel::CallResponse&&);
  HttpExchange& done();  // detaches the exchange; the caller then reports its final event

  RingpopClient& calls_;
  std::uint64_t id_;
  std::string address_;
  std::string body_;
  std::size_t buffered_ = 0;  // request body bytes that this call has added to RingpopClient::buffered_bytes_
  bool exceeds_limit_ = false;
  bool replying_ = false;
  ringpop::ProxyResponse reply_;
  std::string reply_body_;
  std::size_t given_ = 0;  // bytes of reply_body_ already given to the exchange
};

// Tracks one worker's calls to ringpop-node members.
class RingpopClient {
 public:
  explicit RingpopClient(Context& context) : context_(context) {}

  // Sends the exchange's current attempt to the ringpop-node at `address`. `end` means that there is no body.
  void start(HttpExchange&, std::string_view address, bool end);
  // Call when the membership has changed.
  void on_view();  // fails the in-flight calls to members that have been declared dead

 private:
  friend class RingpopClientStream;
  // Runs `what` from the event loop, if the stream `id` still exists by then. It is deferred because an
  // HttpExchange must not receive its response while it is calling send_body().
  void post_to_stream(std::uint64_t id, void (*what)(RingpopClientStream&));
  void discard(RingpopClientStream&);

  Context& context_;
  std::unordered_map<std::uint64_t, std::unique_ptr<RingpopClientStream>> open_;
  std::uint64_t next_id_ = 1;
  std::size_t buffered_bytes_ = 0;  // total size of the request bodies that wait for a response
};

class RingpopServer;

// A request that a ringpop-node forwarded to this host as /proxy/req. The control thread has already checked
// it (ring checksum, keys and limits). It has been forwarded once, so its HttpExchange may only go to this
// host's app. The response is buffered, up to a limit, and sent in one piece.
class RingpopServerRequest final : public Downstream, public net::Deletable {
 public:
  RingpopServerRequest(RingpopServer& server, std::uint64_t id, net::ProxiedRequest request);
  void start();
  void send_reply(const http::ResponseHead&, bool end) override;
  void send_reply_body(std::string_view) override;
  void send_reply_end(const http::Trailers&) override;
  void abort_reply() override { fail_executed("the app's response was cut off"); }
  void more_body() override { exchange_.send_body(unsent_); }

 private:
  friend class RingpopServer;
  void answer(net::ProxyResult);
  void fail_executed(const std::string& detail);

  RingpopServer& server_;
  std::uint64_t id_;
  net::ProxiedRequest request_;
  std::string_view unsent_ = request_.body;  // not yet given to the exchange
  ringpop::ProxyResponse reply_;
  std::string reply_body_;
  std::string refused_;  // the response's Ringside-Error value; empty if the app generated the response
  bool exceeds_limit_ = false;
  bool answered_ = false;
  net::Timer timer_;  // the caller's timeout
  ExchangeHandle exchange_;
};

// Tracks the requests from ringpop-node members that one worker is serving.
class RingpopServer {
 public:
  RingpopServer(Context& context, std::function<void()> on_idle)
      : context_(context), on_idle_(std::move(on_idle)) {}

  void serve(net::ProxiedRequest);
  [[nodiscard]] bool idle() const { return open_.empty(); }

 private:
  friend class RingpopServerRequest;
  void discard(RingpopServerRequest&);

  Context& context_;
  std::function<void()> on_idle_;
  std::unordered_map<std::uint64_t, std::unique_ptr<RingpopServerRequest>> open_;
  std::uint64_t next_id_ = 1;
};

}  // namespace ringside::worker

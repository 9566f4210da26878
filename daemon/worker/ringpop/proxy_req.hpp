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
  RingpopClientStream(RingpopClient& client, std::uint64_t id, HttpExchange& exchange, std::string address)
      : client_(client), id_(id), address_(std::move(address)) {
    attach(exchange.attempt());
  }
  // --- Upstream: called by the exchange
  void send_body(std::string_view) override;
  void send_end(const http::Trailers&) override;
  [[nodiscard]] std::size_t body_backlog() const override { return 0; }  // the body is buffered
  [[nodiscard]] bool sent() const override { return true; }  // the request may have left this process
  void more_reply() override;                                // the client has room for more of the response
  void cancel() override;

 private:
  friend class RingpopClient;
  void post_call();  // passes the complete request to the control thread
  // Handles the result of the call, and passes a successful one to relay_response().
  void on_call_result(net::CallResult);
  void relay_response(tchannel::CallResponse&&);
  HttpExchange& end_attempt();  // detaches the exchange; the caller then reports its final event

  RingpopClient& client_;
  std::uint64_t id_;
  std::string address_;
  std::string body_;
  std::size_t counted_bytes_ =
      0;  // request body bytes that this call has added to RingpopClient::buffered_bytes_
  bool exceeds_limit_ = false;
  bool response_began_ = false;
  ringpop::ProxyResponse reply_;
  std::string reply_body_;
  std::size_t relayed_bytes_ = 0;  // bytes of reply_body_ already given to the exchange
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
  // Runs `action` from the event loop, if the stream `id` still exists by then. It is deferred because an
  // HttpExchange must not receive its response while it is calling send_body().
  void post_to_stream(std::uint64_t id, void (*action)(RingpopClientStream&));
  void discard(RingpopClientStream&);

  Context& context_;
  std::unordered_map<std::uint64_t, std::unique_ptr<RingpopClientStream>> in_flight_;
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
  void abort_reply() override { fail_without_retry("the app's response was cut off"); }
  // The exchange has room for more of the request body.
  void more_body() override { exchange_.send_body(unsent_body_); }

 private:
  friend class RingpopServer;
  void answer(net::ProxyResult);  // sends the call's result once, and discards this object
  void fail_without_retry(const std::string& detail);

  RingpopServer& server_;
  std::uint64_t id_;
  net::ProxiedRequest request_;
  std::string_view unsent_body_ = request_.body;  // not yet given to the exchange
  ringpop::ProxyResponse reply_;
  std::string reply_body_;
  std::string
      ringside_error_;  // the response's Ringside-Error value; empty if the app generated the response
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
  [[nodiscard]] bool idle() const { return in_flight_.empty(); }

 private:
  friend class RingpopServerRequest;
  void discard(RingpopServerRequest&);

  Context& context_;
  std::function<void()> on_idle_;
  std::unordered_map<std::uint64_t, std::unique_ptr<RingpopServerRequest>> in_flight_;
  std::uint64_t next_id_ = 1;
};

}  // namespace ringside::worker

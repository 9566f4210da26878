// Requests that a ringpop-node forwarded to this host as /proxy/req. The control thread has checked them
// (ring checksum, keys, caps) and posted them here. Each runs an HttpExchange to this host's app only, since
// it has already been forwarded once. The response is buffered, up to a limit, and sent in one piece.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>

#include "daemon/net/proxy.hpp"
#include "daemon/net/timers.hpp"
#include "daemon/worker/request/exchange_handle.hpp"

namespace ringside::worker {

class RingpopServer;

class RingpopServerRequest final : public Downstream, public Deletable {
 public:
  RingpopServerRequest(RingpopServer& server, std::uint64_t id, net::ProxiedRequest request);
  void start();
  void send_continue() override {}
  void send_interim(const http::ResponseHead&) override {}  // /proxy/req has no place for them
  void send_reply(const http::ResponseHead&, bool end) override;
  void send_reply_body(std::string_view) override;
  void send_reply_end(const http::Trailers&) override;
  void abort_reply() override;
  [[nodiscard]] std::size_t reply_backlog() const override { return 0; }  // the body is buffered
  void more_body() override;

 private:
  friend class RingpopServer;
  void answer(net::ProxyAnswer);
  void answer_refusal();
  void fail_executed(const std::string& detail);

  RingpopServer& server_;
  std::uint64_t id_;
  net::ProxiedRequest request_;
  std::size_t given_ = 0;  // of request_.body
  ringpop::ProxyResponse reply_;
  std::string reply_body_;
  std::string refused_;  // Ringside-Error of a reply that is not the app's
  bool over_cap_ = false;
  bool answered_ = false;
  net::Timer timer_;  // the caller's timeout
  ExchangeHandle exchange_;
};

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

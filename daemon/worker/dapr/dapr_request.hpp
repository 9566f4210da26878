// A request to listen.dapr, over HTTP or gRPC. It becomes an HttpExchange, whose response is translated into
// the response that daprd would send.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/dapr/errors.hpp"
#include "daemon/dapr/request.hpp"
#include "daemon/dapr/rpc.hpp"
#include "daemon/net/timers.hpp"
#include "daemon/worker/request/exchange_handle.hpp"

namespace ringside::worker {

class DaprRequest final : public Downstream {
 public:
  // `client` is the connection that the responses are for.
  DaprRequest(Context&, Downstream& client);
  ~DaprRequest();

  // Begins a request. The head's views are used only during the call; the Client must outlive the request.
  void begin(const http::RequestHead&, const Client&, bool end);
  [[nodiscard]] std::size_t body_room() const;
  void body(std::string_view);
  void body_end(const http::Trailers&);
  void drained();  // the client has taken some of the response
  [[nodiscard]] bool client_ended() { return !exchange_->active() || exchange_->client_ended(); }
  void cancel();
  void cut(Cut what) { exchange_->cut(what); }

  void send_continue() override;
  void send_interim(const http::ResponseHead&) override;
  void send_reply(const http::ResponseHead&, bool end) override;
  void send_reply_body(std::string_view) override;
  void send_reply_end(const http::Trailers&) override;
  void abort_reply() override;
  [[nodiscard]] std::size_t reply_backlog() const override;
  void more_body() override;
  [[nodiscard]] bool reads_answers() const override { return client_.reads_answers(); }

 private:
  enum class Phase : unsigned char {
    none,
    gathering,  // the message of a gRPC call is being received
    waiting,    // no member has actors of this type yet
    asked,      // the request has been passed to the exchange
  };

  void serve(const http::RequestHead&, bool end);
  void wait_for_host();
  void look_for_host();
  void start(const http::RequestHead&, bool end);
  [[nodiscard]] bool find_route(const http::RequestHead&);
  [[nodiscard]] bool find_app(const http::RequestHead&);
  void await_message(const http::RequestHead&);
  void begin_rpc();
  void finish();

  void answer_page();
  void answer(int status, std::string json);
  void fail(const dapr::Error&);
  void reply_rpc(std::string_view data);
  [[nodiscard]] std::string trouble() const;  // the error message of the buffered response

  Context& context_;
  Downstream& client_;
  const Client* from_ = nullptr;
  ExchangeHandle exchange_;
  Phase phase_ = Phase::none;
  bool to_head_ = false, body_ended_ = false;
  std::string method_;
  dapr::Target target_;
  OwnedHead head_;  // a copy for use while the request waits
  Route route_;
  std::string chain_;
  http::RequestHead sent_;  // memory for the head that the exchange gets

  bool is_rpc_ = false;
  std::string rpc_name_, message_;  // message_: as received, with its prefix
  std::optional<dapr::Rpc> rpc_;
  std::size_t body_sent_ = 0;

  // A response that is translated.
  bool gathers_ = false;
  bool of_ringside_ = false, too_deep_ = false;  // derived from its Ringside-Error
  bool is_cut_ = false;                          // reply_ is truncated
  int status_ = 0;
  std::string reply_;

  Instant give_up_at_{};
  net::Timer timer_;
};

}  // namespace ringside::worker

// Handles one HTTP or gRPC request on listen.dapr. The request runs as an HttpExchange (ringside's ordinary
// request pipeline), and its response is translated into the response that daprd would send.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/dapr/errors.hpp"
#include "daemon/dapr/request.hpp"
#include "daemon/dapr/rpc.hpp"
#include "daemon/dapr/service/sidecar.hpp"
#include "daemon/worker/exchange/exchange_handle.hpp"

namespace ringside::dapr {

class DaprRequest final : public AdapterRequest, Downstream {
 public:
  // `client` is the connection to which responses are sent.
  DaprRequest(Sidecar&, Downstream& client);

  void begin(const http::RequestHead&, const Client&, bool end) override;
  [[nodiscard]] std::size_t body_room() const override;
  void body(std::string_view) override;
  void body_end(const http::Trailers&) override;
  void drained() override;
  [[nodiscard]] bool client_ended() override { return !exchange_->active() || exchange_->client_ended(); }
  void cancel() override;
  // Aborts the request if it is among those that `what` selects.
  void cut(Cut what) override { exchange_->cut(what); }
  [[nodiscard]] const Route& route() const override { return route_; }
  [[nodiscard]] ExchangeHandle& exchange() override { return exchange_; }

  void send_continue() override;
  void send_interim(const http::ResponseHead&) override;
  void send_reply(const http::ResponseHead&, bool end) override;
  void send_reply_body(std::string_view) override;
  void send_reply_end(const http::Trailers&) override;
  void abort_reply() override;
  [[nodiscard]] std::size_t reply_backlog() const override;
  void more_body() override;
  [[nodiscard]] bool is_reading_responses() const override { return client_.is_reading_responses(); }

 private:
  enum class Phase : unsigned char {
    none,
    gathering,  // the message of a gRPC call is being received
    waiting,    // waits until some member announces the actor's type
    asked,      // the request has been passed to the exchange
  };

  void serve(const http::RequestHead&, bool end);
  void check_for_host();
  void start(const http::RequestHead&, bool end);
  [[nodiscard]] bool find_route(const http::RequestHead&);
  [[nodiscard]] bool find_app(const http::RequestHead&);
  void await_message(const http::RequestHead&);
  void begin_rpc();
  void finish();  // translates the buffered response and sends it

  void send_metadata();
  void answer(int status, std::string json);
  void fail(const Error&);
  void reply_rpc(std::string_view data);
  [[nodiscard]] std::string error_message() const;  // the error message of the buffered response

  Sidecar& sidecar_;
  Context& context_;
  Downstream& client_;
  const Client* from_ = nullptr;
  ExchangeHandle exchange_;
  Phase phase_ = Phase::none;
  bool is_head_request_ = false, body_ended_ = false;
  std::string method_;
  Target target_;
  OwnedHead head_;  // a copy of the request's headers, kept in the phases `gathering` and `waiting`
  Route route_;
  std::string chain_;       // the Dapr-Reentrancy-Id generated for a new call chain
  http::RequestHead sent_;  // what is passed to the exchange; a member so that its memory is reused

  bool is_rpc_ = false;
  std::string rpc_name_, message_;  // the gRPC method, and the request message with its length prefix
  std::optional<Rpc> rpc_;
  std::string_view unsent_;  // the part of rpc_'s body that has not been passed to the exchange

  // The following fields describe a response that is buffered for translation into Dapr's format.
  bool buffers_reply_ = false;
  // Whether the response has a Ringside-Error header, and whether that error is `loop`.
  bool is_ringside_error_ = false, too_deep_ = false;
  bool is_truncated_ = false;  // reply_ is truncated
  int status_ = 0;
  std::string reply_;

  Instant give_up_at_{};
  net::Timer timer_;
};

}  // namespace ringside::dapr

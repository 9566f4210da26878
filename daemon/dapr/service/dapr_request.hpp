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

  // --- AdapterRequest: calls from the client's connection
  void begin(const http::RequestHead&, const Client&, bool end) override;
  // Returns how many more bytes of the request's body can be accepted now.
  [[nodiscard]] std::size_t body_room() const override;
  void body(std::string_view) override;
  void body_end(const http::Trailers&) override;
  // Called when the connection has room for more of the response.
  void drained() override;
  // Called when the client has half-closed the connection.
  [[nodiscard]] bool client_ended() override { return !exchange_->active() || exchange_->client_ended(); }
  void cancel() override;
  // Aborts the request if it is among those that `what` selects.
  void cut(Cut what) override { exchange_->cut(what); }
  [[nodiscard]] const Route& route() const override { return route_; }
  [[nodiscard]] ExchangeHandle& exchange() override { return exchange_; }

  // --- Downstream: calls from the exchange, with its response
  void send_continue() override;
  void send_interim(const http::ResponseHead&) override;
  void send_reply(const http::ResponseHead&, bool end) override;
  void send_reply_body(std::string_view) override;
  void send_reply_end(const http::Trailers&) override;
  void abort_reply() override;
  // Returns the bytes of the response that the client has not read yet.
  [[nodiscard]] std::size_t reply_backlog() const override;
  // Called when the exchange can accept more of the request's body.
  void more_body() override;
  [[nodiscard]] bool is_reading_responses() const override { return client_.is_reading_responses(); }

 private:
  enum class Phase : unsigned char {
    none,
    receiving_message,  // the message of a gRPC call is being received
    awaiting_host,      // waits until some member announces the actor's type
    in_exchange,        // the request has been passed to the exchange
  };

  void dispatch(const http::RequestHead&, bool end);
  // Starts the waiting request if a member now hosts the actor's type, or fails it after a timeout.
  void check_for_host();
  void start_exchange(const http::RequestHead&, bool end);
  // Sets route_. Returns false if no member has actors of this type.
  [[nodiscard]] bool route_to_actor(const http::RequestHead&);
  // Sets route_. Returns false after sending an error response.
  [[nodiscard]] bool route_to_app(const http::RequestHead&);
  void await_message(const http::RequestHead&);
  void begin_rpc();
  void send_buffered_reply();  // translates the buffered response and sends it

  void send_metadata();
  void reply_json(int status, std::string json);
  void fail(const Error&);
  void reply_rpc(std::string_view data);
  [[nodiscard]] std::string error_message() const;  // the error message of the buffered response

  Sidecar& sidecar_;
  Context& context_;
  Downstream& client_;
  const Client* client_info_ = nullptr;
  ExchangeHandle exchange_;
  Phase phase_ = Phase::none;
  bool is_head_request_ = false, body_ended_ = false;
  std::string method_;
  Target target_;
  OwnedHead
      head_;  // a copy of the request's headers, kept in the phases `receiving_message` and `awaiting_host`
  Route route_;
  std::string new_chain_id_;          // the Dapr-Reentrancy-Id generated for a new call chain
  http::RequestHead forwarded_head_;  // what is passed to the exchange; a member so that its memory is reused

  bool is_rpc_ = false;
  std::string rpc_name_, rpc_message_;  // the gRPC method, and the request message with its length prefix
  std::optional<Rpc> rpc_;
  std::string_view unsent_body_;  // the part of rpc_'s body that has not been passed to the exchange

  // The following fields describe a response that is buffered for translation into Dapr's format.
  bool buffers_reply_ = false;
  // Whether the response has a Ringside-Error header, and whether that error is `loop`.
  bool is_ringside_error_ = false, is_too_deep_ = false;
  bool is_truncated_ = false;  // reply_ is truncated
  int status_ = 0;
  std::string reply_;

  Instant give_up_at_{};
  net::Timer host_check_timer_;
};

}  // namespace ringside::dapr

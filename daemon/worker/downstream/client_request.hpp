// One request above the framing of its connection: from here on, HTTP/1 and HTTP/2 are the same. A request
// for a key or a member becomes an HttpExchange. A request for the API is answered from the view, by the
// control thread, or by a Watch.
//
// The connection reports its input to this class, and sends the output that it is given (Downstream).
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>

#include "daemon/net/timers.hpp"
#include "daemon/worker/dapr/dapr_request.hpp"
#include "daemon/worker/downstream/api_request.hpp"
#include "daemon/worker/downstream/scatter_call.hpp"
#include "daemon/worker/downstream/watch.hpp"
#include "daemon/worker/pending_command.hpp"
#include "daemon/worker/request/exchange_handle.hpp"

namespace ringside::worker {

class ClientRequest {
 public:
  ClientRequest(Context&, Downstream& connection);

  // --- from the connection
  // Begins another request. `end`: it has no body. The head's views are needed only during the call.
  void begin(const http::RequestHead&, const Client&, bool end);
  void begin_for_peer(const http::RequestHead&, bool end);  // of another ringside
  // Answers a request whose head could not be read. It is also written to the access log.
  void refuse_unread(const Client&, const api::Problem&, bool to_head);

  // Counts a piece of the body before it is given to body(); `announced`: bytes that are sure to follow.
  // False: the body is too large, and the request has been refused. A tunnel has no limit.
  [[nodiscard]] bool count_body(std::size_t bytes, std::uint64_t announced = 0);
  [[nodiscard]] std::size_t body_room() const;  // bytes that body() takes now
  void body(std::string_view);
  void body_end(const http::Trailers&);
  // The body is invalid. The app must not mistake it for a complete one.
  void fail(const api::Problem&);

  void drained();  // reply_backlog() has fallen
  // The client has ended its half of the connection. Returns false if the response is no longer needed.
  [[nodiscard]] bool client_ended();
  void client_ended_and_waits();  // limits::half_closed_time has passed since then
  void cancel();                  // the client is gone
  void cut(Cut what) {
    if (kind_ == Kind::exchange) exchange_->cut(what);
    if (kind_ == Kind::scatter) scatter_->cut(what);
    if (kind_ == Kind::dapr) dapr_->cut(what);
  }

  // --- what the connection has sent
  void continue_sent();  // from now on the body is awaited
  void response_began(const http::ResponseHead&);
  void response_sent(std::size_t bytes);
  void response_ended();

  // --- state
  [[nodiscard]] bool active() const {
    return kind_ == Kind::exchange ? exchange_->active() : kind_ != Kind::none;
  }
  [[nodiscard]] bool body_finished() const {
    return kind_ == Kind::exchange ? exchange_->body_finished() : body_ended_;
  }
  [[nodiscard]] bool is_exchange() const { return kind_ == Kind::exchange && exchange_->active(); }
  [[nodiscard]] bool is_command() const { return kind_ == Kind::command; }
  [[nodiscard]] bool refused() const { return refused_; }  // its connection may be out of step
  [[nodiscard]] bool to_head() const { return to_head_; }
  [[nodiscard]] bool has_response() const { return response_began_; }

 private:
  enum class Kind : unsigned char {
    none,      // no request, or its response is complete
    exchange,  // for an app
    api,       // for the API; its body is being gathered
    command,   // the control thread is executing it
    watch,     // an API request that waits, or a stream of events
    scatter,   // an API request that asks many apps
    dapr,      // a request for Dapr's API
  };

  void begin_api(const http::RequestHead&, const Client&, bool end);
  void begin_dapr(const http::RequestHead&, const Client&, bool end);
  void await_body();
  void answer_api();
  void refuse(const api::Problem&);
  void answer(const api::Response&);
  void check_body();
  void leave_exchange();

  Context& context_;
  Downstream& connection_;
  Kind kind_ = Kind::none;
  bool to_head_ = false, grpc_ = false;
  bool from_peer_ = false;
  bool body_ended_ = false, refused_ = false, response_began_ = false;
  bool tunnel_ = false;  // the connection has been upgraded
  std::uint64_t body_bytes_ = 0;
  Instant body_since_{};             // when the body began to be awaited
  std::unique_ptr<ApiRequest> api_;  // of a request for the API; most connections never have one
  PendingCommand command_;
  std::unique_ptr<Watch> watch_;          // until the next request
  std::unique_ptr<ScatterCall> scatter_;  // likewise
  std::unique_ptr<DaprRequest> dapr_;     // only on listen.dapr
  std::unique_ptr<AccessRecord> record_;  // null: the request gets no line in the access log
  net::Timer timer_;                      // detects a body that arrives too slowly
  ExchangeHandle exchange_;
};

}  // namespace ringside::worker

// Handles one HTTP request on this node, by doing the I/O for the forward::Request state machine.
// HttpExchange feeds it events from the Downstream (a client's connection or a peer's stream) and the
// Upstream (a connection to the app, or a stream to another member), and carries out the actions that it
// returns. Individual features are implemented as stages (stage.hpp).
//
// Bodies are streamed, but the request body is also buffered (RequestBody) so that a retry can resend it.
// Until the upstream accepts an attempt, the client may only fill that buffer. After that, each side may send
// as much as fits in the other side's buffer, and a body that outgrows RequestBody is no longer retained.
//
// A stage is request middleware. An own request is one that this node generates itself, such as an alarm.
#pragma once

#include "daemon/worker/exchange/attempt.hpp"
#include "daemon/worker/exchange/downstream.hpp"
#include "daemon/worker/exchange/stage.hpp"
#include "daemon/worker/request/error_response.hpp"
#include "daemon/worker/request/request_body.hpp"

namespace ringside::worker {

class ExchangeHandle;

class HttpExchange final : public net::Deletable {
 public:
  HttpExchange(Context&, ExchangeHandle&);
  ~HttpExchange() override;  // cancels a request in flight

  // --- from the Downstream

  // Starts a request. `route.kind` must not be api or refused. `end` means that no body follows. The head is
  // copied, so it need not outlive the call.
  void start_from_client(const http::RequestHead&, const Route& route, const Client&, bool end);
  void start_from_peer(const http::RequestHead&, bool end);
  // Starts a request from the ringpop-node at `from`, to be served by this node's app. `key` may be empty.
  void start_from_ringpop(const http::RequestHead&, std::string key, std::string from, Instant deadline,
                          bool end);
  void start_from_node(const OwnRequest&);      // starts a request that this node has generated
  [[nodiscard]] std::size_t body_room() const;  // bytes that body() accepts now
  void body(std::string_view);                  // takes a piece of the body, at most body_room() bytes
  void body_end(const http::Trailers&);
  void reply_drained();  // the Downstream can take more of the response
  // Called by ExchangeHandle::leave(). Returns true if the request keeps running without its client, with
  // `null_downstream` as its new Downstream. Returns false if the request has ended.
  [[nodiscard]] bool outlive_client(Downstream& null_downstream);
  // Call when the client has half-closed its connection. Returns false for a long poll, an event stream or a
  // route with `abort`. In those cases the client is presumed to be gone and needs no response.
  [[nodiscard]] bool client_ended();
  // Aborts the request if the Cut selects it, or reroutes it if it is stuck on a hung app.
  void cut(Cut);

  [[nodiscard]] bool active() const { return forwarding_.active(); }
  // Whether the whole request body has arrived.
  [[nodiscard]] bool body_finished() const { return body_.ended(); }

  // --- from the Upstream. It detaches itself before it reports the end of the response or a failure.

  // Builds the head of the current attempt, with all headers except those for body framing. The Upstream may
  // change the framing and keep_alive.
  void compose(UpstreamHead::Towards);
  [[nodiscard]] http::RequestHead& head() { return upstream_head_->get(); }
  void send_buffered_body();          // call after Upstream::attach()
  void accepted();                    // the upstream has accepted the request; the whole body may follow
  void interim(http::ResponseHead&);  // an interim response of the app, except 101
  void reply(http::ResponseHead&, bool end);       // passes on the response headers; stages may edit them
  [[nodiscard]] std::size_t reply_room() const;    // response bytes that fit now; at most reply_window()
  [[nodiscard]] std::size_t reply_window() const;  // response bytes that the upstream may send ahead
  void reply_body(std::string_view);
  void reply_body_of(net::Pipe&);  // passes on the pipe's whole content, at most reply_room() bytes
  void reply_end(const http::Trailers&);
  void reply_broken();                                  // the response body was truncated
  void body_drained();                                  // the upstream can take more of the request body
  void failed(forward::Outcome, std::string_view why);  // the attempt ended before any response headers
  // Reports that connecting to the app has failed. `nobody_listens` means that the connection was refused, so
  // the app isn't running.
  void app_unreachable(const std::string& why, bool nobody_listens);
  void refused_by_app(std::string_view why);  // the app has certainly not run the request
  // Reports that the app closed a reused connection without responding, or that the connection had stray
  // bytes from an earlier response. Call only if may_run_twice() is true.
  void reused_connection_lost(std::string_view why);
  // The request is safe to retry, has retries left and can be resent.
  [[nodiscard]] bool may_run_twice() const;
  [[nodiscard]] bool can_resend_body() const;  // the whole body fits in the retry buffer

  // --- from stages

  [[nodiscard]] forward::Facts facts() const;  // the current state, as input for forwarding()'s events
  void act(const forward::Action&);            // carries out an action that forwarding() returned
  void set_timer();                            // call after a forwarding() event that returns no action
  void send_continue();                        // tells the client to send its body
  // Asks the sender for the first `bytes` of the body without accepting the request. Each member along the
  // way buffers those bytes, so that the request can still be rerouted if its key moves.
  void ask_for_body(std::size_t bytes);
  void renew_routing();  // restarts the routing after request() has been directed to another member
  void set_last_failure(std::string_view why) { last_failure_ = why; }  // quoted in the final error
  // Reports that the attempt hit a full queue. Calls refuse() unless the request may be retried.
  void limit_reached(api::Code, obs::Counter& limit, std::string why);
  void refuse(api::Code, obs::Counter& limit, std::string why);  // increments `limit`, then calls answer()
  void answer(api::Problem);  // ends the request with this error, after adding the key and routing details
  void fail_client(forward::Failure);  // sends an error; the attempt may continue without the client
  void fail_client(api::Problem);      // same, but aborts a response that has already begun
  void finish();                       // ends the request without a response
  // Routes the rest of the response through `stage` first. Null ends the diversion.
  void divert(Stage* stage) { diverted_to_ = stage; }
  void resume(const Stage&, Response&);  // passes on response headers that the stage had held back
  void pass_on_body(std::string_view);   // likewise for its body

  [[nodiscard]] Context& context() const { return context_; }
  [[nodiscard]] IncomingRequest& request() { return request_; }
  [[nodiscard]] forward::Request& forwarding() { return forwarding_; }
  [[nodiscard]] RequestBody& request_body() { return body_; }
  [[nodiscard]] const UpstreamHead& upstream_head() const { return *upstream_head_; }
  [[nodiscard]] Attempt& attempt() { return attempt_; }
  [[nodiscard]] Downstream& downstream() const { return *downstream_; }
  [[nodiscard]] bool has_client() const { return handle_ != nullptr; }
  [[nodiscard]] Instant started() const { return started_; }
  // Until 100 Continue has been sent, a member that forwarded the request can resend it, however large its
  // body is.
  [[nodiscard]] bool has_sent_continue() const { return has_sent_continue_; }
  [[nodiscard]] std::uint64_t reply_bytes() const { return reply_bytes_; }  // given to the Downstream so far
  // Only recorded for a key with turns. It remains valid until the next request starts.
  [[nodiscard]] const ErrorResponse& error_response() const { return error_response_; }
  // Whether the client is exempt from stall detection. The client of a gRPC stream may be silent for a long
  // time, but only once the app has received a message by which it can accept or reject the call.
  [[nodiscard]] bool client_may_be_silent() const;

 private:
  [[nodiscard]] Pipeline& stages();  // creates the pipeline on first use
  // `body_read` is how much of the body has been read already. The retry buffer is made at least that large.
  void start(bool end, RequestSource = {}, std::size_t body_read = 0);
  // Each overload performs one kind of forward::Action.
  void carry_out(const forward::SendToPeer& to) { context_.dispatcher->to_member(*this, to.to.address); }
  void carry_out(const forward::Deliver& end) { context_.dispatcher->after_delay(*this, end.lost); }
  void carry_out(const forward::SendToApp&);
  void carry_out(const forward::Proceed&);
  void carry_out(const forward::AllowBody&);
  void carry_out(const forward::AskForBody&) { ask_for_body(context_.replay_bytes()); }
  void carry_out(const forward::Abort&);
  void carry_out(const forward::GiveUp& end) { answer(problem_of(end)); }
  void carry_out(const auto&) {}  // only stages handle the other actions (Stage::on_action)
  void on_timer();
  void send_response_head(const Response&);
  void report_error(const api::Problem&);  // tells the stages about an error that the client is about to get
  // Returns true if the client was asked to reconnect instead of being sent this error.
  [[nodiscard]] bool try_ask_to_reconnect(const Response&);
  [[nodiscard]] api::Problem problem_of(const forward::GiveUp&) const;

  Context& context_;
  ExchangeHandle* handle_;  // owns this exchange; null: DetachedRequests owns it
  Downstream* downstream_;
  Attempt attempt_{*this};  // stays active while the response is passed on
  IncomingRequest request_;
  RequestBody body_;
  forward::Request forwarding_;
  std::unique_ptr<UpstreamHead> upstream_head_;  // borrowed from the pool; null between requests
  std::string last_failure_;                     // why the last attempt failed
  ErrorResponse error_response_;
  Instant started_{};
  std::uint64_t reply_bytes_ = 0;
  bool has_sent_continue_ = false;
  net::Timer timer_;
  Stage* diverted_to_ = nullptr;      // the stage that gets the response body first; null: none
  std::unique_ptr<Pipeline> stages_;  // null before the first request
};

}  // namespace ringside::worker

// A stage is middleware that implements one feature of request handling. It owns that feature's data, and
// HttpExchange calls its hooks. The stages are in worker/stages, and stages/pipeline.cpp chooses them for
// each request (decisions/0083).
//
// A request passes through its stages in order, and the response passes through them in reverse. A hook
// returns Next::stop if it has paused the request or responded to it, and the remaining stages are then
// skipped. A hook that returns Next::go must leave the request active. A stage object is reused for
// consecutive requests on the same connection.
#pragma once

#include "daemon/worker/exchange/upstream_head.hpp"
#include "daemon/worker/request/reply_links.hpp"

namespace ringside::worker {

class HttpExchange;

enum class Next : bool { go, stop };  // whether the remaining stages get the event

// Where a request originated on this node. Both pointers are null if it was forwarded by another member.
struct RequestSource {
  const Route* route = nullptr;                  // set if a client sent the request
  const OwnRequest* internal_request = nullptr;  // set if this node has generated the request
};

// Response headers on their way to the client. The values of added headers must stay valid until they are
// sent.
struct Response {
  http::ResponseHead& head;
  bool end;                      // no body follows
  ResponseMetadata notes{};      // the received Ringside-* values, which ReportStage removes from `head`
  std::string_view served_by{};  // the member whose app has responded; set by ReportStage
  std::string_view repeat{};     // the Ringside-Repeat value that this node adds; empty: none
  bool is_endless = false;       // an event stream or gRPC, which may be silent indefinitely
  LinkStore values{};            // owns the values of added headers
};

class Stage {
 public:
  explicit Stage(HttpExchange&);
  virtual ~Stage() = default;
  Stage(const Stage&) = delete;
  Stage& operator=(const Stage&) = delete;

  // --- hooks that are called in stage order. A new hook also needs a line in stages/pipeline.cpp.
  // The first hook, which is never skipped. The source is valid only during the call, so a stage must copy
  // whatever it needs.
  virtual void on_source(RequestSource) {}
  // Called on every member that the request passes through, before the request is routed.
  virtual Next on_start() { return Next::go; }
  virtual void on_facts(forward::Facts&) {}  // adds what routing needs to know
  // Called before an attempt is sent to this node's app. This hook must be idempotent: if a stage pauses the
  // attempt and later tells forward::Request that the wait is over, the hook runs again on every stage.
  virtual Next on_app() { return Next::go; }
  virtual void on_send(UpstreamHead&) {}     // may add headers to the request for this node's app
  virtual void on_forward(UpstreamHead&) {}  // may add headers to the request for another ringside
  virtual Next on_body(std::string_view) { return Next::go; }
  virtual Next on_body_end() { return Next::go; }
  // Called when the request's timer fires, before routing handles it.
  virtual Next on_timeout(const forward::Facts&) { return Next::go; }
  // Called when connecting to the app has failed (HttpExchange::app_unreachable). One of the stages must
  // handle the failure and return Next::stop.
  virtual Next on_unreachable(const std::string& /*why*/, bool /*nobody_listens*/) { return Next::go; }
  virtual void on_half_close() {}  // the client has closed its half of the connection, and may be gone
  // Called when the client has disconnected. A stage may set `until` to keep the attempt running until then.
  virtual void on_client_left(std::optional<Instant>& /*until*/) {}
  virtual void on_failure(forward::Failure, api::Problem&) {}  // may rewrite the error for the client
  // Called when ringside sends the client an error of its own. `name` is the error's code. Status 0 means
  // that the response is aborted instead.
  virtual void on_error(int /*status*/, std::string_view /*name*/) {}
  // May add headers to ringside's error response. Usually called after on_end().
  virtual void on_error_fields(std::vector<http::Field>&) {}

  // --- hooks that are called in reverse order
  virtual Next on_action(const forward::Action&) { return Next::go; }  // before the action is carried out
  virtual Next on_interim(http::ResponseHead&) { return Next::go; }
  virtual Next on_response(Response&) { return Next::go; }
  virtual void on_trailers(http::Trailers&) {}  // called only if a trailer is named Ringside-*
  // Called for each piece of a response with Response::is_endless set. `end` is null for body data, and
  // points to the trailers when the response ends.
  virtual void on_endless_response(const http::Trailers* /*end*/) {}
  virtual void on_end() {}  // releases the stage's resources; runs even if on_start() was skipped

  // --- hooks that are called only on the stage that was passed to HttpExchange::divert()
  virtual Next on_response_body(std::string_view) { return Next::go; }
  virtual Next on_response_end(const http::Trailers&) { return Next::go; }
  virtual Next on_response_broken() { return Next::go; }
  // Returns how many response bytes this stage has buffered, for backpressure. If it returns nullopt, the
  // client's backlog is used instead.
  [[nodiscard]] virtual std::optional<std::size_t> backlog() const { return std::nullopt; }

 protected:
  Next answer(api::Problem);         // ends the request with this error
  Next act(const forward::Action&);  // carries out the action; like answer(), it returns Next::stop

  HttpExchange& exchange_;
  Context& context_;
  IncomingRequest& request_;
  forward::Request& forwarding_;  // the state machine that decides when to send, retry or fail
};

// Owns the stages of one HttpExchange and dispatches each hook to them, except for the divert() hooks. Its
// on_source() begins by choosing the stages for the request.
class Pipeline : public Stage {
 public:
  using Stage::Stage;
  // Call before on_source() if a client's request matches a route. May direct the request to a specific
  // member.
  virtual void read_route(const Route&, const Client&) = 0;
  virtual Next resume(const Stage& after, Response&) = 0;  // continues on_response() past the stage `after`
};

}  // namespace ringside::worker

// A stage is one feature's part in a request: it owns its data, and HttpExchange calls its hooks. The stages are in
// worker/stages, and stages/pipeline.cpp chooses them for each request (decisions/0083).
//
// A request passes its stages in order, and its response in reverse. A hook that returns Next::stop has paused or
// answered the request, and the stages after it are not called. A hook that returns Next::go must leave the
// request active. A stage serves the requests of one connection, one after the other.
#pragma once

#include "daemon/worker/exchange/upstream_head.hpp"
#include "daemon/worker/request/reply_links.hpp"

namespace ringside::worker {

class HttpExchange;

enum class Next : bool { go, stop };

// What a request was made from on this node. Both are null if another member has sent it.
struct RequestSource {
  const Route* route = nullptr;  // of a client's request
  const OwnRequest* own = nullptr;
};

// A response head on its way to the client. Values of added fields must live until it has been sent.
struct Response {
  http::ResponseHead& head;
  bool end;                      // no body follows
  ReplyNotes notes{};            // the received Ringside-* values, which ReportStage removes from `head`
  std::string_view served_by{};  // the member whose app has responded; set by ReportStage
  std::string_view repeat{};     // the Ringside-Repeat value that this node adds; empty: none
  bool is_endless = false;       // an event stream or gRPC, which may be silent indefinitely
  LinkStore values{};            // owns the values of added fields
};

class Stage {
 public:
  explicit Stage(HttpExchange&);
  virtual ~Stage() = default;
  Stage(const Stage&) = delete;
  Stage& operator=(const Stage&) = delete;

  // --- hooks that are called in the order of the stages. A new hook needs a line in stages/pipeline.cpp.
  // The first hook, which is never skipped. The source is valid only during the call, so a stage copies its part.
  virtual void on_source(RequestSource) {}
  // Called at every member that the request passes, before it is routed.
  virtual Next on_start() { return Next::go; }
  virtual void on_facts(forward::Facts&) {}  // adds what routing needs to know
  // Called before an attempt at this node's app. After a stage has paused the attempt and reported the end of
  // its wait to forward::Request, all stages are called again. So this hook must be idempotent.
  virtual Next on_app() { return Next::go; }
  virtual void on_send(UpstreamHead&) {}     // may add fields to the request head for this node's app
  virtual void on_forward(UpstreamHead&) {}  // likewise, for another ringside
  virtual Next on_body(std::string_view) { return Next::go; }
  virtual Next on_body_end() { return Next::go; }
  virtual Next on_timeout(const forward::Facts&) { return Next::go; }
  // Connecting to the app has failed (HttpExchange::app_unreachable). One stage must return Next::stop.
  virtual Next on_unreachable(const std::string& /*why*/, bool /*nobody_listens*/) { return Next::go; }
  virtual void on_half_close() {}  // the client has closed its half of the connection, and may be gone
  // The client is gone. A stage may set `until` to let the attempt continue up to that time.
  virtual void on_client_left(std::optional<Instant>& /*until*/) {}
  virtual void on_failure(forward::Failure, api::Problem&) {}  // may rewrite the error for the client
  // The client gets this error of ringside (api::CodeRow). Status 0: its response is broken off instead.
  virtual void on_error(int /*status*/, std::string_view /*name*/) {}
  // May add fields to the head of that error. It is usually called after on_end().
  virtual void on_error_fields(std::vector<http::Field>&) {}

  // --- hooks that are called in reverse order
  virtual Next on_action(const forward::Action&) { return Next::go; }  // before the action is carried out
  virtual Next on_interim(http::ResponseHead&) { return Next::go; }
  virtual Next on_response(Response&) { return Next::go; }
  virtual void on_trailers(http::Trailers&) {}  // called only for trailers with a Ringside-* field
  // A piece of a Response::is_endless is passed on, or its end with these trailers.
  virtual void on_endless(const http::Trailers* /*end*/) {}
  virtual void on_end() {}  // releases the stage's resources; runs even if on_start() was skipped

  // --- only for the stage that was given to HttpExchange::divert()
  virtual Next on_response_body(std::string_view) { return Next::go; }
  virtual Next on_response_end(const http::Trailers&) { return Next::go; }
  virtual Next on_response_broken() { return Next::go; }
  // Response bytes that this stage holds, for back-pressure. nullopt: the client's backlog applies.
  [[nodiscard]] virtual std::optional<std::size_t> backlog() const { return std::nullopt; }

 protected:
  Next answer(api::Problem);         // ends the request with this error
  Next act(const forward::Action&);  // carries out the action; like answer(), it returns Next::stop

  HttpExchange& exchange_;
  Context& context_;
  IncomingRequest& request_;
  forward::Request& forwarding_;
};

// Owns the stages of one HttpExchange, and passes each hook on to them, except the hooks for divert().
// Its on_source() first chooses the stages for the request.
class Pipeline : public Stage {
 public:
  using Stage::Stage;
  // Call before on_source() if a client's request matches a route. It may direct the request to a member.
  virtual void read_route(const Route&, const Client&) = 0;
  virtual Next resume(const Stage& after, Response&) = 0;  // continues on_response() past the stage `after`
};

}  // namespace ringside::worker

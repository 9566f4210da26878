// Creates the spans of a sampled request: one for its whole time at this member, and a child span for each
// step (timing.hpp). Attribute names follow OpenTelemetry's semantic conventions for HTTP (decisions/0091).
//
// A stage is request middleware.
#pragma once

#include "daemon/trace/span_queue.hpp"
#include "daemon/worker/stages/timing.hpp"

namespace ringside::worker {

class TraceStage final : public Stage, TimingStage::Observer {
 public:
  TraceStage(HttpExchange& exchange, TimingStage& timing) : Stage(exchange), timing_(timing) {}

  // Called first, with where the request came from.
  void on_source(RequestSource source) override {
    sender_span_ = source.internal_request != nullptr
                       ? trace::parse_traceparent(source.internal_request->link)
                       : std::nullopt;
  }

  // Called before the request is routed. A new trace is passed on even if it is not sampled, so that the next
  // member and the app follow the decision.
  Next on_start() override {
    const auto caller = caller_span(request_.http());
    trace::SpanContext new_context =
        caller ? caller->new_span(context_.rng) : trace::SpanContext::new_trace(context_.rng);
    new_context.sampled = context_.spans->sampler.samples(new_context, caller.has_value());
    if (caller && !new_context.sampled) return Next::go;
    trace::print_traceparent(new_context, attempt_traceparent_);
    put_traceparent(request_.head.get(), attempt_traceparent_, !caller);
    if (!new_context.sampled) return Next::go;

    const auto wall = std::chrono::system_clock::now();
    request_span_ =
        RequestSpan{new_context, caller ? caller->span : 0, wall - Clock::now().time_since_epoch()};
    if (!caller) request_span_->link = sender_span_;
    request_traceparent_ = attempt_traceparent_;
    timing_.observe(*this);
    return Next::go;
  }

  Next on_response(Response& response) override {
    if (!request_span_) return Next::go;
    request_span_->status = response.head.status;
    request_span_->error = response.notes.error;
    return Next::go;
  }

  // Called when ringside sends an error of its own, or aborts the response.
  void on_error(int status, std::string_view name) override {
    if (!request_span_) return;
    if (request_span_->status == 0) request_span_->status = status;
    request_span_->error = name;
  }

  // Called when the request has ended.
  void on_end() override {
    if (!request_span_) return;
    const Instant now = Clock::now();
    end_step_span(now);
    add_request_span(now);
    request_span_.reset();
  }

 private:
  using Kind = trace::Span::Kind;

  struct RequestSpan {
    trace::SpanContext context;
    std::uint64_t caller;                   // 0: the trace begins here
    std::chrono::sys_time<Duration> epoch;  // the wall time at the steady clock's 0
    std::optional<trace::SpanContext> link{};
    int status = 0;       // 0: there is no response
    std::string error{};  // the code of ringside's own error, or "aborted"
  };
  struct StepSpan {
    obs::Step step;
    trace::SpanContext context;
    Instant began;
    std::string member;  // the receiver of Step::forward
  };

  static std::string_view name_of(obs::Step step) {
    switch (step) {
      case obs::Step::owner: return "wait for owner";
      case obs::Step::forward: return "forward";
      case obs::Step::body: return "wait for body";
      case obs::Step::turn: return "wait for turn";
      case obs::Step::queue: return "wait for app";
      case obs::Step::app: return "app";
      case obs::Step::commit: return "commit";
      case obs::Step::routing:
      case obs::Step::response: break;
    }
    return "response";
  }
  static bool is_attempt(obs::Step step) { return step == obs::Step::forward || step == obs::Step::app; }

  // An attempt's span includes the response body, as the receiver's span does. The request's traceparent
  // header is a view of `attempt_traceparent_`, so rewriting `attempt_traceparent_` makes each attempt name
  // its own span as the parent. Called when a step begins.
  void on_step(obs::Step step, Instant begins) override {
    if (step_span_ && (is_attempt(step_span_->step) ? step == obs::Step::response : step == step_span_->step))
      return;
    end_step_span(begins);
    step_span_ = StepSpan{step, request_span_->context.new_span(context_.rng), begins,
                          step == obs::Step::forward ? forwarding_.routing().owner() : ""};
    if (is_attempt(step)) trace::print_traceparent(step_span_->context, attempt_traceparent_);
  }

  // Returns the request's span as a traceparent value.
  [[nodiscard]] std::string_view span() const override { return request_traceparent_; }

  void end_step_span(Instant now) {
    if (!step_span_) return;
    const trace::Attribute attributes[] = {{"ringside.member", std::string_view(step_span_->member)}};
    context_.spans->add({.context = step_span_->context,
                         .parent = request_span_->context.span,
                         .name = name_of(step_span_->step),
                         .kind = is_attempt(step_span_->step) ? Kind::client : Kind::internal,
                         .start = request_span_->epoch + step_span_->began.time_since_epoch(),
                         .end = request_span_->epoch + now.time_since_epoch(),
                         .attributes = attributes});
    step_span_.reset();
  }

  // The query is left out, and so are the path and key of a session, because they may contain secrets.
  void add_request_span(Instant now) {
    RequestSpan& request_span = *request_span_;
    const bool has_failed = request_span.status >= 500 || request_span.error == "aborted";
    if (request_span.error.empty() && request_span.status == 0) request_span.error = "client_left";
    if (request_span.error.empty() && has_failed) request_span.error = std::to_string(request_span.status);
    const std::string_view method = request_.http().method, target = request_.http().target;
    const auto unless_secret = [this](std::string_view text) {
      return request_.metadata.session ? std::string_view() : text;
    };
    const auto [first, second] = request_.event.value_or(ConnectionEvent()).span_attributes;
    const trace::Attribute attributes[] = {
        {"http.request.method", method},
        {"url.path", unless_secret(target.substr(0, target.find('?')))},
        {"http.response.status_code", std::int64_t{request_span.status}},
        {"error.type", std::string_view(request_span.error)},
        {"messaging.message.id", std::string_view(request_.metadata.delivery)},
        {"ringside.key", unless_secret(request_.has_key() ? std::string_view(request_.key) : "")},
        {first.first, first.second},
        {second.first, second.second},
        {"ringside.request_id", std::string_view(request_.metadata.request_id)}};
    const bool delivers = request_.is_own() && request_.is_delivery(),
               is_alarm = request_.kind() == obs::RequestKind::alarm;
    context_.spans->add({.context = request_span.context,
                         .parent = request_span.caller,
                         .name = !delivers  ? method
                                 : is_alarm ? "alarm"
                                            : "message",
                         .kind = delivers ? Kind::consumer : Kind::server,
                         .start = request_span.epoch + exchange_.started().time_since_epoch(),
                         .end = request_span.epoch + now.time_since_epoch(),
                         .attributes = attributes,
                         .link = request_span.link,
                         .has_failed = has_failed});
  }

  TimingStage& timing_;
  std::optional<RequestSpan> request_span_;  // nullopt: the request is not sampled
  std::optional<StepSpan> step_span_;        // the step in progress
  std::string request_traceparent_;          // the traceparent of `request_span_`
  std::string attempt_traceparent_;          // the traceparent for the present attempt
  // When this node delivers a message, the span that sent it.
  std::optional<trace::SpanContext> sender_span_;
};

}  // namespace ringside::worker

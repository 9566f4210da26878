// Serves requests for ringside's own API from the view (this worker's snapshot of the cluster's state). A
// Watch is such a request that stays open: a long poll, a stream, or a wait for all workers' statistics.
#include "daemon/worker/downstream/api_request.hpp"

#include <boost/asio/post.hpp>
#include <utility>

#include "daemon/api/stats.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/worker/state/placement.hpp"

namespace ringside::worker {

bool ApiRequest::begin(const http::RequestHead& head, const Client& client) {
  client_ = &client;
  role_ = client.access != nullptr ? client.access->determine_role(head, client.caller).role : Role::ops;
  method_ = head.method;
  target_ = head.target;
  authority_ = head.authority;
  takes_trailers_ = head.takes_trailers;
  body_.clear();
  trace_fields_.clear();
  for (const http::Field& field : head.fields)
    if (field.known == http::Name::traceparent || field.known == http::Name::tracestate)
      trace_fields_.emplace_back(field.name, field.value);
  last_event_id_ = http::find(head.fields, "last-event-id").value_or("");
  return head.framing.kind != http::BodyKind::length || head.framing.length <= limits::api_body_bytes;
}

bool ApiRequest::add(std::string_view body) {
  if (body_.size() + body.size() > limits::api_body_bytes) return false;
  body_ += body;
  return true;
}

api::Response ApiRequest::answer(const Context& context, const WaitState& wait_state) const {
  const std::string_view target = target_;
  const auto query_start = target.find('?');
  const api::Request request{
      method_,
      target.substr(0, query_start),
      query_start == std::string_view::npos ? std::string_view() : target.substr(query_start + 1),
      body_,
      last_event_id_,
      role_};
  const auto served_by = [&context](std::string_view key) {
    return std::string(place_of(context, key).member.name);
  };
  const auto streams = static_cast<std::size_t>(context.metrics.event_streams.value());
  const auto logs = static_cast<std::size_t>(context.metrics.log_streams.value());
  api::Response answer =
      api::handle({.view = *context.view,
                   .metrics = context.all_metrics,
                   .now = net::wall_now(),
                   .waited = wait_state.waited,
                   .polls_full = !wait_state.is_polling && context.watches->polls_full(*client_),
                   .streams_full = streams >= limits::event_streams,
                   .stats = wait_state.stats,
                   .logs_full = logs >= limits::log_streams,
                   .recent_log = obs::recent_log,
                   .served_by = served_by,
                   .feature_usage = context.declarations->usage},
                  request);
  if (answer.full == api::Later::poll) context.metrics.full_long_polls.add();
  if (answer.full == api::Later::stream) context.metrics.full_event_streams.add();
  if (answer.full == api::Later::logs) context.metrics.full_log_streams.add();
  return answer;
}

api::Problem api_body_too_large() {
  return {.code = api::Code::body_too_large,
          .detail = "API bodies are limited to " + std::to_string(limits::api_body_bytes) + " bytes"};
}

Watch::Watch(Context& context, Downstream& downstream, ApiRequest request, api::Response initial,
             bool to_head)
    : context_(context),
      downstream_(downstream),
      request_(std::move(request)),
      kind_(initial.later),
      is_head_request_(to_head),
      poll_counter_(Watches::poll_counter_of(request_.client())),
      subscription_(initial.subscription),
      view_index_(context.view->index),
      timer_(context.timers, [this] { on_timer(); }) {
  context_.watches->open_watches_.push_back(this);
  switch (kind_) {
    case api::Later::no: break;
    case api::Later::poll:
      ++context_.watches->long_poll_counts_[poll_counter_];
      context_.metrics.long_polls.add(1);
      timer_.after(initial.wait);
      break;
    case api::Later::stream:
      context_.metrics.event_streams.add(1);
      begin_stream(initial);
      break;
    case api::Later::stats: gather_stats(); break;
    case api::Later::logs:
      context_.metrics.log_streams.add(1);
      begin_stream(initial);
      subscribe_to_log(initial.log_level);
      break;
  }
}

Watch::~Watch() {
  cancel();
}

void Watch::cancel() {
  switch (std::exchange(kind_, api::Later::no)) {
    case api::Later::no: return;
    case api::Later::poll:
      --context_.watches->long_poll_counts_[poll_counter_];
      context_.metrics.long_polls.add(-1);
      break;
    case api::Later::stream: context_.metrics.event_streams.add(-1); break;
    case api::Later::stats: break;
    case api::Later::logs: context_.metrics.log_streams.add(-1); break;
  }
  log_tap_.reset();
  timer_.cancel();
  alive_.reset();
  std::erase(context_.watches->open_watches_, this);
}

void Watch::answer(const api::Response& response) {
  cancel();
  send_whole(downstream_, response, is_head_request_);
}

void Watch::view_changed() {
  switch (kind_) {
    case api::Later::poll:
      if (std::exchange(view_index_, context_.view->index) != context_.view->index) poll_again(false);
      return;
    case api::Later::stream: return write_pending();
    case api::Later::no:
    case api::Later::logs:
    case api::Later::stats: return;
  }
}

void Watch::end() {
  if (kind_ == api::Later::poll) return poll_again(true);
  if (!has_no_end(kind_)) return;  // gather_stats() sends the response once the statistics are collected
  write_pending();
  cancel();
  downstream_.send_reply_end({});
}

// Evaluates the request again. If the change isn't the one that it is waiting for, the original timeout keeps
// running.
void Watch::poll_again(bool waited) {
  const api::Response response = request_.answer(context_, {.is_polling = true, .waited = waited});
  if (response.later != api::Later::poll) return answer(response);
  if (waited) timer_.after(response.wait);
}

void Watch::on_timer() {
  if (kind_ == api::Later::poll) return poll_again(true);
  if (has_no_end(kind_)) check_stream_health();
}

// --- streams

void Watch::begin_stream(const api::Response& initial) {
  http::ResponseHead head = head_of(initial);
  head.fields.push_back({"Content-Type", initial.content_type});
  head.framing.kind = http::BodyKind::chunked;
  downstream_.send_reply(head, false);
  write_pending();
  timer_.after(limits::event_comment_time);
}

void Watch::drained() {
  if (has_no_end(kind_)) write_pending();
}

void Watch::write_pending() {
  for (;;) {
    const std::size_t backlog = downstream_.reply_backlog();
    if (backlog >= limits::event_backlog_bytes) return;
    const std::string text = next_piece(limits::event_backlog_bytes - backlog);
    if (text.empty()) return;
    wrote_nothing_ = false;
    downstream_.send_reply_body(text);
  }
}

std::string Watch::next_piece(std::size_t room) {
  if (kind_ == api::Later::logs) return next_log_lines(room);
  const auto piece = subscription_->next(*context_.view, net::wall_now(), room);
  if (piece.reset) context_.metrics.event_resets.add();
  return piece.text;
}

// --- the log

void Watch::subscribe_to_log(obs::Level level) {
  log_tap_.emplace(level, [this, alive = std::weak_ptr(alive_), &io = context_.io] {
    boost::asio::post(io, [this, alive] {
      if (!alive.expired()) write_pending();
    });
  });
}

std::string Watch::next_log_lines(std::size_t room) {
  if (!log_tap_) return {};
  auto [text, lost] = log_tap_->take(room);
  if (lost == 0) return text;
  context_.metrics.log_stream_lost.add(lost);
  return obs::lines_lost_notice(lost) + text;
}

// An idle stream sends an SSE comment periodically, so that each side can detect that the other is gone. A
// reader that reads none of its pending output is disconnected.
void Watch::check_stream_health() {
  const Instant now = Clock::now();
  const std::size_t backlog = downstream_.reply_backlog();
  if (backlog == 0 || backlog < last_backlog_)
    stuck_since_ = never;
  else if (stuck_since_ == never)
    stuck_since_ = now;
  else if (now - stuck_since_ >= limits::event_stall_time) {
    context_.metrics.event_streams_slow.add();
    cancel();
    return downstream_.abort_reply();
  }
  const bool is_idle_event_stream =
      kind_ == api::Later::stream && backlog == 0;  // log streams have no SSE comments
  if (is_idle_event_stream && std::exchange(wrote_nothing_, true))
    downstream_.send_reply_body(subscription_->comment(*context_.view));
  last_backlog_ = downstream_.reply_backlog();
  timer_.after(limits::event_comment_time);
}

// --- statistics

void Watch::gather_stats() {
  context_.control->gather_stats(
      [this, alive = std::weak_ptr(alive_), &io = context_.io](std::shared_ptr<const api::Stats> stats) {
        boost::asio::post(io, [this, alive, stats = std::move(stats)] {
          if (!alive.expired()) answer(request_.answer(context_, {.stats = stats.get()}));
        });
      });
}

// --- all watches

void Watches::on_view() {
  const auto snapshot = open_watches_;
  for (Watch* watch : snapshot) watch->view_changed();
}

void Watches::end_all() {
  const auto snapshot = open_watches_;
  for (Watch* watch : snapshot) watch->end();
}

}  // namespace ringside::worker

// Dispatches one client request. Most become an exchange (HttpExchange), which routes the request to an app
// and relays the response. A "search" buffers the body first, to find the key in it. A "takeover" is a
// feature that responds in place of the exchange, and "the adapter" is the optional compatibility API that
// has its own listener.
#include "daemon/worker/downstream/client_request.hpp"

#include <bit>

#include "daemon/base/limits.hpp"
#include "daemon/base/retry_after.hpp"
#include "daemon/base/text.hpp"
#include "daemon/worker/exchange/connection_limiter.hpp"
#include "daemon/worker/request/grpc.hpp"
#include "daemon/worker/request/reconnect.hpp"

namespace ringside::worker {
namespace {

constexpr auto body_check_time = std::chrono::seconds(1);

api::Problem body_too_slow_problem(std::string detail) {
  return {.code = api::Code::bad_request,
          .detail = std::move(detail),
          .status = 408,
          .remedy = "Send the body faster, without long pauses."};
}

api::Problem body_too_large_problem(const Context& context, const std::string& size) {
  return {.code = api::Code::body_too_large,
          .detail = "the body " + size + "; the limit is " + std::to_string(context.config.forward.body_max) +
                    " bytes"};
}

}  // namespace

ClientRequest::ClientRequest(Context& context, Downstream& connection)
    : context_(context),
      connection_(connection),
      timer_(context.timers, [this] { kind_ == Kind::refusal ? end_refusal() : check_body_progress(); }),
      exchange_(context, connection) {}

void ClientRequest::begin(const http::RequestHead& head, const Client& client, bool end) {
  kind_ = Kind::exchange;
  access_record_ = context_.access_log.begin(head, &client, context_.rng);
  watch_.reset();
  scatter_.reset();
  takeover_.reset();
  exchange_.restore();
  is_head_request_ = head.method == "HEAD";
  is_grpc_call_ = head.http2 && is_grpc(head.fields);  // gRPC needs HTTP/2; the content type is not enough
  from_peer_ = was_refused_ = response_began_ = is_tunnel_ = false;
  body_ended_ = end;
  body_pace_ = {};
  const auto body_max = static_cast<std::uint64_t>(context_.config.forward.body_max);
  if (head.framing.kind == http::BodyKind::length && head.framing.length > body_max)
    return refuse(body_too_large_problem(context_, "has " + std::to_string(head.framing.length) + " bytes"));
  if (ends_here(head)) return send_response({.status = 200, .content_type = {}, .body = {}, .headers = {}});
  if (client.listener == Listener::adapter) return begin_adapter(head, client, end);
  Route& destination = context_.route;
  route_of(head, client, context_.config, context_.routes.back(), context_.declarations->endpoints,
           destination, {.is_whole = end});
  if (destination.kind == Route::Kind::needs_body) return begin_key_search(head, client);
  if (destination.kind == Route::Kind::refused) return refuse(destination.problem);
  if (destination.kind == Route::Kind::preflight) return send_response(destination.endpoint->preflight());
  if (destination.kind == Route::Kind::api) return begin_api(head, client, end);
  if (access_record_) add_key_to_access_record(destination);
  if (destination.matched != nullptr)
    for (const auto& feature : *context_.features)
      if (feature->intercept(*this, head, destination, client, end)) return;
  if (!end) start_body_timeout();
  exchange_->start_from_client(head, destination, client, end);
}

void ClientRequest::add_key_to_access_record(const Route& route) {
  if (route.kind != Route::Kind::key && kind_ != Kind::adapter) return;
  access_record_->subject.key = {route.key, context_.routes.back().may_be_secret(route.key, route.matched)};
}

void ClientRequest::postpone(std::unique_ptr<Takeover> pending) {
  takeover_ = std::move(pending);
  set_postponed(true);
}

void ClientRequest::forward(const http::RequestHead& head, const Route& route, const Client& client) {
  set_postponed(false);
  kind_ = Kind::exchange;
  exchange_->start_from_client(head, route, client, true);
}

void ClientRequest::set_postponed(bool is_postponed) {
  if (is_postponed == (kind_ == Kind::postponed)) return;
  kind_ = is_postponed ? Kind::postponed : Kind::none;
  is_postponed ? ++context_.postponed_requests : --context_.postponed_requests;
}

void ClientRequest::begin_adapter(const http::RequestHead& head, const Client& client, bool end) {
  kind_ = Kind::adapter;
  if (!adapter_) adapter_ = context_.adapter->make_request(connection_);
  if (!end) start_body_timeout();
  adapter_->begin(head, client, end);
}

void ClientRequest::begin_for_peer(const http::RequestHead& head, bool end) {
  kind_ = Kind::exchange;
  from_peer_ = true;
  is_head_request_ = is_grpc_call_ = was_refused_ = response_began_ = false;
  exchange_->start_from_peer(head, end);
}

void ClientRequest::refuse_unread(const Client& client, const api::Problem& problem, bool to_head) {
  access_record_ = context_.access_log.begin({}, &client, context_.rng);
  is_head_request_ = to_head;
  is_grpc_call_ = response_began_ = false;
  refuse(problem);
}

// --- finding the key in a request body

void ClientRequest::begin_key_search(const http::RequestHead& head, const Client& client) {
  kind_ = Kind::search;
  key_search_ = std::make_unique<BodyKeySearch>(context_, *this, head, client);
  std::size_t bytes = sizeof(BodyKeySearch) + head.target.size();
  for (const auto& field : head.fields) bytes += sizeof(field) + field.name.size() + field.value.size();
  if (!reserve_for_search(bytes)) return refuse_key_search();
  start_body_timeout();
  connection_.send_continue();
}

// Looks for the key again only when the body has doubled in size, so that a body that arrives in tiny pieces
// isn't rescanned for each piece.
void ClientRequest::buffer_and_search(std::string_view data) {
  std::vector<char>& text = key_search_->text;
  const std::size_t before = text.size(), after = before + data.size();
  if (after > text.capacity()) {
    // The memory limit is charged for the capacity, which is a power of two so that other bodies can reuse
    // freed blocks. Past key_body_bytes only a little more data can follow, but it may come in tiny pieces,
    // so the buffer grows by a small margin.
    const std::size_t capacity = after > limits::key_body_bytes ? after + after / 16 : std::bit_ceil(after);
    if (!reserve_for_search(capacity - text.capacity())) return refuse_key_search();
    text.reserve(capacity);
  }
  text.insert(text.end(), data.begin(), data.end());
  if (text.size() <= limits::key_body_bytes) {
    if (std::bit_width(before) == std::bit_width(text.size())) return;
    route_of(key_search_->head.get(), key_search_->client, context_.config, key_search_->table,
             context_.declarations->endpoints, context_.route, {{text.data(), text.size()}, false});
    if (context_.route.kind == Route::Kind::needs_body) return;
  }
  key_search_->has_enough_for_key = true;
  timer_.after({});  // deferred: the exchange may ask for more of the body and re-enter the caller
}

// `kind_` changes last, so that the connection passes on no new data before the exchange has received the
// buffered body.
void ClientRequest::end_key_search(const http::Trailers& trailers) {
  auto search = std::move(key_search_);
  const std::vector<char> bytes = std::move(search->text);
  const std::string_view text(bytes.data(), bytes.size());
  Route& destination = context_.route;
  route_of(search->head.get(), search->client, context_.config, search->table,
           context_.declarations->endpoints, destination, {text, body_ended_});
  if (destination.kind == Route::Kind::refused) return refuse(destination.problem);
  if (access_record_) add_key_to_access_record(destination);
  if (!body_ended_ && !may_be_grpc_stream()) timer_.after(body_check_time);
  exchange_->start_from_client(search->head.get(), destination, search->client, false);
  exchange_->body(text);
  if (body_ended_ && exchange_->active()) exchange_->body_end(trailers);
  if (!exchange_->active()) return;
  kind_ = Kind::exchange;
  key_search_ = std::move(search);
  if (!body_ended_) connection_.more_body();
}

// Reserves memory for the body. If the budget is used up, this evicts an incomplete request that has stalled
// or holds more than twice as much. Size matters because HPACK lets a client fill the budget with headers
// that cost it almost nothing to send. If no request qualifies, a small body evicts the oldest one anyway,
// because only the first few requests are examined and a client could control which ones those are.
bool ClientRequest::reserve_for_search(std::size_t bytes) {
  // Compare by the announced length, so that a large body that has only just begun can't evict other large
  // ones.
  const http::Framing& framing = key_search_->head.get().framing;
  const std::uint64_t needed = std::max<std::uint64_t>(
      key_search_->bytes() + bytes, framing.kind == http::BodyKind::length ? framing.length : 0);
  const auto may_be_evicted = [&](const SearchHook& hook) {
    const auto& other = static_cast<const BodyKeySearch&>(hook);
    return other.bytes() / 2 > needed ||
           (other.began < key_search_->began && Clock::now() - other.began >= limits::stall_time);
  };
  while (!key_search_->reserve(bytes)) {
    auto& all = context_.open_searches;
    const auto last = std::ranges::next(all.begin(), limits::connections_compared, all.end());
    auto other = std::find_if(all.begin(), last, may_be_evicted);
    if (other == last) {
      other = all.begin();
      if (needed > limits::replay_bytes || &*other == key_search_.get()) return false;
    }
    static_cast<BodyKeySearch&>(*other).request.refuse_key_search();
  }
  return true;
}

void ClientRequest::refuse_key_search() {
  key_search_.reset();
  fail({.code = api::Code::overloaded,
        .detail = "the request bodies that this worker is buffering to find their keys have reached " +
                  print_size(limits::key_bodies_bytes)});
}

// --- the body

bool ClientRequest::may_be_grpc_stream() const {
  return is_grpc_call_ && (kind_ == Kind::adapter || app_may_speak_grpc(context_));
}

// Starts the timeout for the request's body. gRPC calls are exempt because a stream may be idle for a long
// time, except while the body is being read to find the key.
void ClientRequest::start_body_timeout() {
  body_pace_.start(Clock::now());
  if (may_be_grpc_stream() && kind_ != Kind::search) return;
  timer_.after(std::min<Duration>(context_.client_limits.body_grace, context_.config.forward.idle_timeout));
}

bool ClientRequest::count_body(std::size_t bytes, std::uint64_t announced) {
  if (bytes > 0) body_pace_.arrived(Clock::now(), bytes);
  if (access_record_) access_record_->request_body(bytes);
  const auto maximum = static_cast<std::uint64_t>(context_.config.forward.body_max);
  const bool has_size_limit = is_exchange() || kind_ == Kind::adapter || kind_ == Kind::search;
  if (is_tunnel_ || from_peer_ || !has_size_limit ||
      (body_pace_.bytes() <= maximum && announced <= maximum - body_pace_.bytes()))
    return true;
  fail(body_too_large_problem(context_, "is too long"));
  return false;
}

std::size_t ClientRequest::body_room() const {
  if (kind_ == Kind::api) return limits::stream_window_bytes;
  if (kind_ == Kind::search)
    return key_search_ && !key_search_->has_enough_for_key ? limits::stream_window_bytes : 0;
  if (kind_ == Kind::adapter) return adapter_->body_room();
  if (kind_ == Kind::exchange) return exchange_->body_room();
  return is_taken_over() ? takeover_->input_room() : 0;
}

void ClientRequest::body_room_grew() {
  if (!from_peer_) body_pace_.delayed_until(Clock::now());
}

// Whether the upload is being held up by the next hop rather than by the client. Any backlog counts, because
// an HTTP/2 client may be blocked by flow control even while body_room() is above zero.
bool ClientRequest::is_backpressured() const {
  if (body_room() == 0) return true;
  if (kind_ == Kind::search) return false;
  const ExchangeHandle& next = kind_ == Kind::adapter ? adapter_->exchange() : exchange_;
  return next->active() && (next->forwarding().awaits_continue() || next->attempt().body_backlog() > 0);
}

void ClientRequest::body(std::string_view data) {
  if (kind_ == Kind::exchange) {
    exchange_->body(data);
    if (key_search_ && !exchange_->request_body().replayable()) key_search_.reset();
    return;
  }
  if (kind_ == Kind::search) return buffer_and_search(data);
  if (kind_ == Kind::adapter) return adapter_->body(data);
  if (is_taken_over()) return takeover_->input(data);
  if (kind_ == Kind::api && !api_request_->add(data)) refuse(api_body_too_large());
}

void ClientRequest::body_end(const http::Trailers& trailers) {
  timer_.cancel();
  body_ended_ = true;
  if (key_search_) key_search_->unlink();
  if (kind_ == Kind::exchange) return exchange_->body_end(trailers);
  if (kind_ == Kind::search) return end_key_search(trailers);
  if (kind_ == Kind::adapter) return adapter_->body_end(trailers);
  if (is_taken_over()) return takeover_->input_ended();
  if (kind_ == Kind::api) answer_api();
}

void ClientRequest::continue_sent() {
  if ((kind_ != Kind::exchange && kind_ != Kind::adapter) || !timer_.pending()) return;
  start_body_timeout();  // restarts the body's timeout: until now the client was waiting for 100 Continue
}

// Refuses a body that arrives too slowly, because it ties up a request slot and a connection to the app.
void ClientRequest::check_body_progress() {
  if (kind_ == Kind::api) return fail(body_too_slow_problem("the request body took too long to arrive"));
  if (kind_ == Kind::search && key_search_->has_enough_for_key) return end_key_search({});
  if (!is_exchange() && kind_ != Kind::adapter && kind_ != Kind::search) return;
  const Instant now = Clock::now();
  if (is_backpressured()) body_pace_.delayed_until(now);
  if (const Millis maximum = context_.config.forward.idle_timeout; body_pace_.pause(now) >= maximum)
    return fail(body_too_slow_problem("the request body stalled for " + print_duration(maximum) +
                                      " (forward.idle_timeout)"));
  if (body_pace_.is_too_slow(now, context_.client_limits.body_grace))
    return fail(body_too_slow_problem("the request body arrived at less than " +
                                      std::to_string(limits::body_bytes_a_second) + " bytes a second"));
  timer_.after(body_check_time);
}

// An established gRPC call may be silent without counting as stalled.
Instant ClientRequest::stalled_since() const {
  const bool is_timed =
      is_grpc_call_ && is_exchange() ? !exchange_->client_may_be_silent() : timer_.pending();
  return !is_timed || body_ended_ || kind_ == Kind::api || is_backpressured() ? never
                                                                              : body_pace_.stalled_at();
}

// The error response tells the client whether the app may already have acted on the incomplete request.
void ClientRequest::fail(api::Problem problem) {
  problem.has_reached_app = exchange()->active() && (exchange()->attempt().sent() ||
                                                     exchange()->forwarding().routing().executed_maybe());
  if (problem.has_reached_app)
    problem.remedy = problem.code == api::Code::body_too_large
                         ? "Send a smaller body, or raise forward.body_max. The app may have acted on part "
                           "of the body, so only retry if it is safe to run the request twice."
                         : "Fix the problem described in the detail. The app may have acted on part of the "
                           "body, so only retry if it is safe to run the request twice.";
  leave_exchange();
  if (response_began_) return connection_.abort_reply();
  refuse(problem);
}

// --- requests for the API

void ClientRequest::begin_api(const http::RequestHead& head, const Client& client, bool end) {
  kind_ = Kind::api;
  if (is_grpc_call_) return refuse({.code = api::Code::missing_key, .detail = "the gRPC call has no key"});
  if (!connection_.is_reading_responses())
    return refuse({.code = api::Code::overloaded,
                   .detail = "the client is not reading the responses on this connection"});
  api_request_ = std::make_unique<ApiRequest>();
  if (!api_request_->begin(head, client)) return refuse(api_body_too_large());
  if (end) return answer_api();
  timer_.after(context_.client_limits.head_time);
  connection_.send_continue();
}

void ClientRequest::answer_api() {
  api::Response response = api_request_->answer(context_, {});
  if (response.command) {
    kind_ = Kind::command;
    return command_.start(context_, std::move(response.command),
                          [this](const api::Response& reply) { send_response(reply); });
  }
  if (response.scatter) {
    kind_ = Kind::scatter;
    timer_.cancel();
    scatter_ =
        std::make_unique<ScatterCall>(context_, connection_, *api_request_, std::move(response.scatter));
    api_request_.reset();
    return;
  }
  if (response.later == api::Later::no || (is_head_request_ && has_no_end(response.later)))
    return send_response(response);
  kind_ = Kind::watch;
  watch_ = std::make_unique<Watch>(context_, connection_, std::move(*api_request_), std::move(response),
                                   is_head_request_);
  api_request_.reset();
}

// --- the response

void ClientRequest::hand_over(const BeginTakeover& begin) {
  if (kind_ != Kind::exchange) return connection_.abort_reply();  // the adapter's API has its own responses
  kind_ = Kind::takeover;
  begin(takeover_);
  if (takeover_->is_long_lived()) exchange_.shed();
  if (takeover_->is_session()) context_.access_log.end(access_record_, AccessRecord::End::whole);
}

// Asks the client to reconnect. Many WebSocket clients reset their backoff after a successful handshake and
// would come back immediately, so the handshake is delayed. An event stream is aborted instead of ended,
// because clients built on fetch() treat a clean end as final. The abort is delayed so that a proxy can pass
// the response on first, rather than report the abort as its own 502.
void ClientRequest::turn_away(api::Response&& response) {
  if (takeover_) {
    const auto error = std::ranges::find_if(response.headers,
                                            [](const auto& each) { return each.first == "Ringside-Error"; });
    if (takeover_->retries_after(error == response.headers.end() ? "" : std::string_view(error->second)))
      return set_postponed(true);
    takeover_->declined();
  }
  set_postponed(false);
  kind_ = Kind::refusal;
  timer_.after(with_jitter(limits::reconnect_time, context_.rng));
  if (response.status == 101) {
    delayed_response_ = std::make_unique<api::Response>(std::move(response));
    return;
  }
  http::ResponseHead head = head_of(response);
  head.framing = {http::BodyKind::chunked};
  connection_.send_reply(head, false);
  connection_.send_reply_body(response.body);
}

void ClientRequest::end_refusal() {
  delayed_response_ ? send_response(*std::exchange(delayed_response_, nullptr)) : connection_.abort_reply();
}

void ClientRequest::refuse(const api::Problem& problem) {
  context_.metrics.bad_requests.add();
  was_refused_ = true;
  api::Response response = is_grpc_call_ ? render_for_grpc(problem) : api::render(problem);
  if (problem.code == api::Code::method_not_allowed)  // Allow lists only the common methods
    response.headers.emplace_back("Allow", "GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS");
  send_response(response);
}

void ClientRequest::send_response(const api::Response& response) {
  timer_.cancel();
  kind_ = Kind::none;
  send_whole(connection_, response, is_head_request_);
  api_request_.reset();
}

void ClientRequest::response_began(const http::ResponseHead& head) {
  response_began_ = true;
  is_tunnel_ = head.status == 101;
  if (takeover_ && !is_taken_over()) takeover_->declined();
  // There will be no more retries, so free the body. Otherwise a slow reader would hold on to the memory
  // budget for finding keys in bodies.
  if (key_search_ && kind_ == Kind::exchange) exchange_->request_body().drop();
  key_search_.reset();
  if (!access_record_) return;
  if (kind_ == Kind::adapter) add_key_to_access_record(adapter_->route());
  access_record_->reply(head);
}

void ClientRequest::response_sent(std::size_t bytes) {
  if (access_record_) access_record_->reply_body(bytes);
}

void ClientRequest::response_ended() {
  leave_takeover();
  kind_ = Kind::none;
  key_search_.reset();
  timer_.cancel();
  context_.access_log.end(access_record_, AccessRecord::End::whole);
}

void ClientRequest::drained() {
  if (kind_ == Kind::exchange) return exchange_->reply_drained();
  if (kind_ == Kind::watch) watch_->drained();
  if (kind_ == Kind::scatter) scatter_->drained();
  if (kind_ == Kind::adapter) adapter_->drained();
  if (is_taken_over()) takeover_->drained();
}

// --- the end

bool ClientRequest::client_ended() {
  switch (kind_) {
    case Kind::exchange: return exchange_->client_ended();
    case Kind::command: return true;
    case Kind::adapter: return adapter_->client_ended();
    case Kind::takeover: return !takeover_->is_long_lived();
    case Kind::none:
    case Kind::search:
    case Kind::api:
    case Kind::scatter:
    case Kind::postponed:
    case Kind::refusal:
    case Kind::watch: return false;  // for a watch, a half-close means that the client wants no more updates
  }
  return false;
}

void ClientRequest::time_out_half_closed() {
  context_.metrics.requests_abandoned.add();
  leave_exchange();
  was_refused_ = true;
  send_response(api::render(
      {.code = api::Code::timeout,
       .detail = "the client closed its side of the connection, and the app still had not responded " +
                 print_duration(limits::half_closed_time) + " later",
       .status = 408,
       .remedy = "Keep the connection open until the response arrives. Only retry if it is safe to run the "
                 "request twice."}));
}

void ClientRequest::leave_exchange() {
  if (kind_ == Kind::adapter) adapter_->cancel();
  exchange_.leave();
  leave_takeover();
  set_postponed(false);
  if (is_taken_over()) kind_ = Kind::none;
}

void ClientRequest::cancel() {
  timer_.cancel();
  if (is_exchange() && !from_peer_) context_.metrics.requests_abandoned.add();
  leave_exchange();
  if (watch_) watch_->cancel();
  if (scatter_) scatter_->cancel();
  command_.forget();
  key_search_.reset();
  api_request_.reset();
  kind_ = Kind::none;
  context_.access_log.end(access_record_, AccessRecord::End::cut);
}

}  // namespace ringside::worker

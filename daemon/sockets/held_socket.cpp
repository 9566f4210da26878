// Drives one WebSocket or event stream that this member keeps open for the app. The "owner" is the member
// that serves the socket's key, and the "open" is the request that tells the app about the socket. A key's
// socket registry is the stored list of its sockets.
#include "daemon/sockets/held_socket.hpp"

#include "daemon/base/utf8.hpp"
#include "daemon/sockets/call.hpp"
#include "daemon/sockets/held_sockets.hpp"
#include "daemon/sockets/model/registries.hpp"
#include "daemon/worker/exchange/own_response.hpp"
#include "daemon/worker/request/reconnect.hpp"

namespace ringside::sockets {
namespace {

// Buffers up to this size are not counted, because every connection has them and limits::worker_sockets
// bounds their total.
constexpr std::size_t usual_buffer_bytes = 4096;

Connection::Attempt attempt_outcome_of(const MessageRequest::Answer& answer) {
  using enum Connection::Attempt;
  using enum api::Code;
  if (!answer.error)
    return answer.status == 503                           ? declined
           : answer.status == 502 || answer.status == 504 ? unanswered
                                                          : answered;
  if (answer.error == outbox_full) return declined;
  constexpr std::array permanent_errors{effect_refused, bad_request, bad_key, reserved_path};
  if (std::ranges::count(permanent_errors, *answer.error) > 0) return answered;
  return answer.error == app_error   ? app_lost
         : answer.error == app_ended ? member_lost
         : answer.error == timeout   ? unanswered
                                     : postponed;
}

}  // namespace

HeldSocket::HeldSocket(HeldSockets& all, worker::Downstream& client, Handshake handshake_info)
    : handshake(std::move(handshake_info)),
      worker_sockets_(all),
      context_(all.context_),
      client_(&client),
      timer_(context_.timers, [this] { schedule(); }) {}

void HeldSocket::open(std::unique_ptr<PendingOpen> pending) {
  open_ = std::move(pending);
  worker_sockets_.opening_bytes_ += open_->bytes();
  acquire_slot(Clock::now(), worker_sockets_.open_limiter_);
  if (!is_waiting()) return;
  if (!worker_sockets_.has_room_to_wait(open_->bytes())) return open_->turn_away(api::Code::overloaded);
  timer_.at(open_->waits_until);
}

// --- events

void HeldSocket::accept(const AcceptedSocket& accepted) {
  accepted_at_ = Clock::now();
  core_.accepted(accepted_at_, {context_.config.ingress.ping_interval, handshake.heartbeat.every});
  set_ttl(accepted_at_, accepted.ttl);
  context_.metrics.sockets_open.add(1);
  http::ResponseHead head = worker::head_of(accepted.head);
  if (!handshake.is_websocket) head.framing.kind = http::BodyKind::chunked;
  client_->send_reply(head, false);
  const bool is_closed =
      !core_.takes_frames() && core_.ending().cause == Cause::app;  // the owner's close arrived first
  if (accepted.feed) follow_stream(*accepted.feed, accepted.feed_awaits_body);
  if (is_closed) on_closed_by_owner(core_.ending());
  has_paused_input_ = true;  // frames may have come with the handshake
  schedule();
}

bool HeldSocket::retries_open_after(std::string_view error) {
  schedule();
  return open_->schedule_retry(Clock::now(), error);
}

// The close is not reported to the owner, which would double the cost of each refusal. If the open was
// committed after all, the periodic audit finds the socket.
void HeldSocket::refused() {
  core_.unlisted(Clock::now(), {Cause::unlisted, websocket::abnormal_closure});
  client_left();
}

std::size_t HeldSocket::input_room() const {
  return limits::socket_input_bytes - std::min(limits::socket_input_bytes, input_.size());
}

void HeldSocket::input(std::string_view data) {
  if (data.empty()) return;
  input_ += data;
  has_paused_input_ = input_room() == 0;
  core_.on_client_input();
  schedule();
}

void HeldSocket::input_ended() {
  has_input_ended_ = true;
  schedule();
}

void HeldSocket::client_reset() {
  was_reset_ = true;
  schedule();
}

void HeldSocket::drained() {
  if (!output_.empty() || counted_memory_ > usual_buffer_bytes) schedule();
}

void HeldSocket::client_left() {
  // The owner knows nothing about a socket whose open is still waiting here.
  if (core_.is_opening() && !open_->is_in_flight())
    core_.unlisted(Clock::now(), {Cause::vanished, websocket::abnormal_closure});
  client_ = nullptr;
  core_.client_left(Clock::now());
  input_ended();
}

void HeldSocket::end(Connection::End why) {
  core_.end(std::move(why));
  schedule();
}

void HeldSocket::end_when_idle() {
  core_.set_leaving();
  schedule();
}

void HeldSocket::on_closed_by_owner(Connection::End why) {
  const bool waits = why.cause == Cause::app && feed_ && accepts_stream_data() && feed_->end_at_tail();
  core_.unlisted(Clock::now() + (waits ? Duration(limits::socket_close_time) : Duration()), std::move(why));
  schedule();
}

void HeldSocket::send(ClientOutput::Item item) {
  if (!core_.takes_output()) return;
  output_.add(std::move(item));
  schedule();
}

void HeldSocket::send_unshared(std::string bytes, bool is_paced) {
  send({std::make_shared<const OutputBytes>(std::move(bytes), context_.metrics.sockets_bytes), is_paced});
}

// Skips the heartbeat if the client is behind, because its backlog already shows that the connection is
// alive.
void HeldSocket::send_heartbeat(const std::string& text) {
  if (text.empty() || output_.backlog() > limits::socket_input_bytes) return;
  send_unshared(encode_for_client({Payload::Kind::text, keys::Value::make(text)}, handshake.is_websocket));
}

void HeldSocket::set_ttl(Instant now, Millis ttl) {
  core_.expire_at(ttl == Millis::zero() ? never : now + ttl);
}

// An EventSource cannot respond to a ping, so TCP acknowledgements count as signs of life. For a WebSocket
// they count only while its ping may be stuck behind other output, because a proxy keeps acknowledging long
// after its client has vanished.
void HeldSocket::measure_progress(Instant now) {
  const std::int64_t acknowledged = client_->reply_progress(output_.sent());
  const bool was_congested = std::cmp_greater(unacknowledged_bytes_, usual_buffer_bytes);
  if (acknowledged > acknowledged_bytes_ && (was_congested || !handshake.is_websocket))
    core_.client_read(now);
  acknowledged_bytes_ = acknowledged;
  unacknowledged_bytes_ = output_.sent() - acknowledged + static_cast<std::int64_t>(output_.backlog());
}

void HeldSocket::schedule() {
  if (!std::exchange(is_scheduled_, true)) worker_sockets_.schedule(*this);
}

// --- processing

bool HeldSocket::advance(Instant now) {
  using Step = Connection::Step;
  // The state machine is about to check the client's timeouts, so it needs to know what the client has read.
  if ((!timer_.pending() || now >= timer_.due()) && client_ != nullptr && !core_.is_opening())
    measure_progress(now);
  if (open_) advance_open(now);
  if (const auto answer = request_ ? request_->answer() : std::nullopt) handle_response(now, *answer);
  if (!core_.is_sending() && !open_) release();
  write_output_to_client(now);
  read_frames();
  if (core_.is_leaving() && !core_.has_messages() && !has_unread_input()) core_.end(HeldSockets::leaving());
  core_.set_backpressure(!input_.empty() && !should_read_input());
  for (Step step; (step = core_.poll(now)) != Step::none; carry_out_step(now, step))
    if (step == Step::remove) return false;

  if (!core_.is_sending() && !open_) release();
  if (!request_) core_.free_dropped_message();
  if (const Instant wake = core_.wake_at(); wake < (timer_.pending() ? timer_.due() : never)) timer_.at(wake);
  if (client_ != nullptr && input_room() > 0 && std::exchange(has_paused_input_, false)) {
    client_->more_body();
    if (core_.is_leaving()) schedule();  // there may be no more input, and then the socket is idle
  }
  update_memory_gauge();
  return true;
}

// An open gives up its slot during a backoff, because the other opens of its room may well succeed.
void HeldSocket::advance_open(Instant now) {
  if (core_.is_opening() && !open_->is_in_flight()) {
    const bool is_leaving = !worker_sockets_.accepts_sockets_;
    if (is_leaving || now >= open_->waits_until) {
      open_->turn_away(is_leaving ? api::Code::draining : api::Code::overloaded);
    } else {
      if (open_->retry_at != never) release();
      if (now >= open_->retry_at) {
        open_->retry_at = never;
        acquire_slot(now, worker_sockets_.open_limiter_);
      }
      timer_.at(std::min(open_->retry_at, open_->waits_until));
    }
  }
  if (core_.is_opening()) return;
  worker_sockets_.opening_bytes_ -= open_->bytes();
  open_.reset();
  release();
}

// After a 3xx or 4xx the owner has already closed the socket, and the close reason arrives as socket output.
void HeldSocket::handle_response(Instant now, MessageRequest::Answer answer) {
  using enum Connection::Attempt;
  worker_sockets_.bytes_in_flight_ -= core_.message().data.size();
  worker_sockets_.recycle_request(std::move(request_));
  const auto attempt = attempt_outcome_of(answer);
  core_.attempt_ended(now, attempt, context_.rng, answer.retry_after);
  // A message keeps its limiter slot during a short backoff, but gives it up if the wait may be long.
  if (attempt == declined || attempt == unanswered || !core_.takes_frames() ||
      has_slot_of(worker_sockets_.last_attempt_limiter_))
    release();
  if (answer.ttl) set_ttl(now, *answer.ttl);
  if (answer.status == socket_is_gone) return core_.give_up(HeldSockets::unlisted());
  if (attempt != answered || answer.status / 100 == 2) return;
  if (answer.status / 100 == 3) return core_.give_up({Cause::app, websocket::internal_error});
  if (answer.status / 100 == 4 && !answer.error)
    return core_.give_up({Cause::app, websocket::policy_violation});
  core_.give_up({Cause::failed, websocket::internal_error, "the app failed to handle a message"});
}

// Reading ahead lets us see pings and the Close frame behind queued messages. Beyond these limits we stop
// reading, and TCP applies backpressure.
bool HeldSocket::should_read_input() const {
  if (has_input_ended_ || was_reset_) return true;  // the rest is at most what the kernel has buffered
  if (core_.message_bytes() < limits::socket_input_bytes) return true;
  return core_.message_bytes() < limits::socket_queue_bytes &&
         context_.metrics.sockets_bytes.value() < limits::sockets_bytes / 4;
}

bool HeldSocket::has_unread_input() const {
  return client_ != nullptr && (!input_.empty() || has_paused_input_ || frame_reader_.bytes() > 0);
}

void HeldSocket::read_frames() {
  std::string_view rest = input_;
  while (core_.takes_frames()) {
    answer_ping();
    auto received = frame_reader_.next(rest, should_read_input());
    if (!received && has_input_ended_) core_.end({Cause::vanished, websocket::abnormal_closure});
    if (!received) break;
    handle_frame(std::move(*received));
  }
  input_.erase(0, input_.size() - (core_.takes_frames() ? rest.size() : 0));
  if (input_.empty()) input_.shrink_to_fit();
  if (!core_.takes_frames())
    std::exchange(frame_reader_, websocket::FrameReader(limits::socket_message_bytes));
}

// A client that does not read its pongs gets only the one for its last ping (RFC 6455 5.5.3).
void HeldSocket::answer_ping() {
  if (unanswered_ping_ && output_.takes_control())
    send_control(websocket::frame(websocket::Opcode::pong, *std::exchange(unanswered_ping_, std::nullopt)));
}

void HeldSocket::send_control(std::string_view frame) {
  if (!core_.takes_output() || !output_.takes_control()) return;
  output_.add_control(frame);
  schedule();
}

void HeldSocket::handle_frame(websocket::Received received) {
  using enum websocket::Opcode;
  if (received.opcode == pong) return;
  if (received.opcode == ping) return void(unanswered_ping_ = std::move(received.data));
  if (received.opcode != binary && !is_utf8(received.data))
    return core_.end({Cause::invalid, websocket::invalid_data, "a text message is not valid UTF-8"});
  if (received.opcode == close)
    return core_.end(
        {received.is_error ? Cause::invalid : Cause::client, received.code, std::move(received.data)});
  const routes::Heartbeat& heartbeat = handshake.heartbeat;
  if (received.opcode == text && !heartbeat.receive.empty() && received.data == heartbeat.receive)
    return send_heartbeat(heartbeat.reply);
  context_.metrics.socket_messages_in.add();
  core_.add_message({std::move(received.data), received.opcode == text}, handshake.timeout);
}

void HeldSocket::carry_out_step(Instant now, Connection::Step step) {
  using enum Connection::Step;
  switch (step) {
    case send_message:
      return acquire_slot(now, core_.is_last_attempt() ? worker_sockets_.last_attempt_limiter_
                                                       : worker_sockets_.message_limiter_);
    case ping:
      return send_control(handshake.is_websocket ? websocket::frame(websocket::Opcode::ping, {}) : ":\n");
    case heartbeat: return send_heartbeat(handshake.heartbeat.send);
    case drop_output: return output_.drop();
    case announce_close:
      return worker_sockets_.announcements_.add(handshake.key, handshake.id, handshake.timeout);
    case withdraw_announcement: return worker_sockets_.announcements_.withdraw(handshake.id.number);
    case report_end: return worker_sockets_.report_close(handshake.key, handshake.id, core_.ending());
    case close_client: {
      const Payload close{Payload::Kind::close, keys::Value::make(core_.ending().reason),
                          core_.ending().code};
      output_.add({std::make_shared<const OutputBytes>(encode_for_client(close, handshake.is_websocket),
                                                       context_.metrics.sockets_bytes)});
      return write_output_to_client(now);
    }
    case abort_client: return client_->abort_reply();
    case none:
    case remove: return;
  }
}

void HeldSocket::acquire_slot(Instant now, RoomLimiter& limiter) {
  if (!has_slot_of(limiter)) {
    release();
    if (!limiter.acquire(*this, owner(), room_id(handshake.key), handshake.flow)) return;
  }
  use_slot(now);
}

// If the client has just left, advance() is already scheduled, and will release the slot of its open.
void HeldSocket::use_slot(Instant now) {
  if (!open_) return send_message(now);
  if (core_.is_opening()) open_->forward(now, handshake.id);
}

std::uint64_t HeldSocket::owner() {
  if (owner_ == 0) owner_ = owner_id(context_, handshake.key);
  return owner_;
}

void HeldSocket::send_message(Instant now) {
  const Connection::Message& message = core_.message();
  const Millis time = core_.time_for_attempt(now);
  if (time == Millis::zero() || !worker_sockets_.has_room_in_flight(message.data.size())) {
    core_.attempt_ended(now, Connection::Attempt::postponed, context_.rng);
    return schedule();
  }
  worker_sockets_.bytes_in_flight_ += message.data.size();
  request_ = worker_sockets_.take_request();
  worker::OwnRequest request{
      .key = handshake.key,
      .method = "POST",
      .target = handshake.target,
      .body = message.data,
      .type = message.is_text ? "text/plain; charset=utf-8" : "application/octet-stream",
      .timeout = time == context_.config.forward.timeout ? std::nullopt : std::optional(time)};
  std::string text;  // the request points into it
  if (worker_sockets_.defers_messages()) {
    const Connection::Deferral deferral = core_.defer(now);
    request.is_state_call = true;
    request.target = text = std::string(report_path) + "?defer=" + to_string(handshake.id) +
                            "&number=" + std::to_string(core_.message_number()) +
                            "&timeout=" + std::to_string(handshake.timeout.count()) +
                            "&delay=" + std::to_string(deferral.delay.count()) +
                            "&crashes=" + std::to_string(deferral.crashes) +
                            (deferral.is_awaited ? "&awaited=true" : "");
  } else {
    text = to_string(SocketEvent{.kind = SocketEvent::Kind::message,
                                 .id = handshake.id,
                                 .number = core_.message_number(),
                                 .has_backlog = core_.has_further_messages()});
    request.feature_fields[0] = {event_field, text};
  }
  request_->send(request, [this] { schedule(); });
}

void HeldSocket::write_output_to_client(Instant now) {
  if (core_.is_opening()) return;
  if (feed_ && !accepts_stream_data()) feed_.reset();
  if (client_ == nullptr) return void(output_ = {});
  output_.send(*client_);
  if (core_.set_backlog(now, output_.backlog())) measure_progress(now);
  if (!output_.empty()) return;
  if (feed_) feed_->drained();
  if (core_.is_closing()) end_connection(now);
}

// SSE clients that are built on fetch(), such as Datastar, reconnect only if the response is aborted. So if
// the client should reconnect, we abort the response, but only after the client and any proxy in between have
// received all output.
void HeldSocket::end_connection(Instant now) {
  const std::uint16_t code = core_.ending().code;
  const bool should_reconnect = code == websocket::service_restart || code == websocket::try_again_later ||
                                code == websocket::abnormal_closure;
  if (handshake.is_websocket || !should_reconnect) return client_->send_reply_end({});
  if (client_->reply_progress(output_.sent()) >= output_.sent())
    return core_.abort_at(now + limits::event_stream_break_time);
  timer_.after(limits::event_stream_break_time);
}

std::size_t HeldSocket::queued_bytes() const {
  return frame_reader_.memory() + core_.message_bytes() + output_.own_memory();
}

void HeldSocket::update_memory_gauge() {
  const std::size_t buffers = client_ == nullptr ? 0 : client_->buffer_bytes();
  const std::size_t bytes = queued_bytes() + (input_.empty() ? 0 : input_.capacity()) +
                            (buffers > usual_buffer_bytes ? buffers : 0);
  context_.metrics.sockets_bytes.add(
      static_cast<std::int64_t>(bytes - std::exchange(counted_memory_, bytes)));
}

// --- the stream

void HeldSocket::follow_stream(const Result<streams::StreamRead, api::Problem>& read, bool awaits_body) {
  if (!read) {
    const api::CodeRow& error = api::row(read.error().code);
    const std::string name(error.name);
    // Here app_error means a malformed Ringside-Stream, which reconnecting won't fix.
    if (error.code != api::Code::app_error && worker::is_transient(error.status, error.code))
      return end({Cause::overloaded, websocket::try_again_later, name});
    return error.status >= 500 ? end({Cause::failed, websocket::internal_error, name})
                               : end({Cause::invalid, websocket::policy_violation, name});
  }
  if (read->offset == streams::last_event)
    return end({Cause::app, websocket::normal_closure, "the stream is closed"});
  feed_ = std::make_unique<Feed>(*this, *read, awaits_body);
}

// Whether stream data is still sent to the client. The socket must have been accepted. A socket that is
// missing from the registry qualifies, because the app's close may still arrive.
bool HeldSocket::accepts_stream_data() const {
  if (core_.takes_frames()) return true;
  return core_.takes_output() && !core_.has_expired() &&
         (core_.ending().cause == Cause::app || core_.ending().cause == Cause::unlisted);
}

// The reader starts at once, because `offset=now` must include everything appended after the handshake.
HeldSocket::Feed::Feed(HeldSocket& socket, streams::StreamRead read, bool awaits_body)
    : socket_(socket), reader_(socket.context_, *this, std::move(read)) {
  reader_.set_paused(awaits_body);
  if (awaits_body) body_timer_.after(limits::socket_close_time);
}

void HeldSocket::Feed::resume() {
  body_timer_.cancel();
  reader_.set_paused(false);
  reader_.drained();
}

void HeldSocket::Feed::drained() {
  socket_.has_owners_output_ ? resume() : reader_.drained();
}

bool HeldSocket::Feed::end_at_tail() {
  return ends_at_tail_ = reader_.end_at_tail();
}

void HeldSocket::Feed::end(Connection::End why) {
  if (std::exchange(ends_at_tail_, false)) socket_.core_.unlisted(Clock::now(), socket_.core_.ending());
  socket_.end(std::move(why));
}

void HeldSocket::Feed::send_reply(const http::ResponseHead& head, bool) {
  if (head.status != 200)
    end({Cause::invalid, websocket::policy_violation,
         std::string(http::find(head.fields, "ringside-error").value_or(""))});
}

void HeldSocket::Feed::send_reply_body(std::string_view data) {
  if (socket_.accepts_stream_data()) socket_.send_unshared(std::string(data), true);
}

void HeldSocket::Feed::send_reply_end(const http::Trailers&) {
  if (socket_.context_.draining) return end(HeldSockets::leaving());
  end({Cause::app, websocket::normal_closure, "the stream is closed"});
}

void HeldSocket::Feed::abort_reply() {
  if (socket_.context_.draining) return end(HeldSockets::leaving());
  if (reader_.was_too_slow())
    return end({Cause::overloaded, websocket::try_again_later, "the client reads too slowly"});
  end({Cause::invalid, websocket::policy_violation, "the stream cannot be read from this offset"});
}

}  // namespace ringside::sockets

#include "proto/http2/session.hpp"

#include <algorithm>
#include <utility>

#include "proto/http2/session_state.hpp"

namespace ringside::http2 {
namespace {

constexpr std::size_t kept_streams = 256;

}  // namespace

Received::Received(Role role, const Settings& settings)
    : preface_left(role == Role::server ? client_preface.size() : 0),
      reader(settings.head_bytes_max, settings.fields_max),
      resets(settings.resets_burst, settings.resets_per_second) {}

Session::State::State(Role role_, const Settings& settings_, Events& events_)
    : Received(role_, settings_),
      PeerSide{.peer_streams_max = settings_.streams_max},  // until its SETTINGS arrive
      role(role_),
      settings(settings_),
      events(events_) {
  continue_head.assign_interim(100);
  append_settings();
}

Session::Session(Role role, const Settings& settings, Events& events)
    : state_(std::make_unique<State>(role, settings, events)) {}

Session::~Session() = default;
Session::Session(Session&&) noexcept = default;
Session& Session::operator=(Session&&) noexcept = default;

bool Session::receive(std::string_view bytes, std::chrono::seconds now) {
  state_->now = now;
  state_->take(bytes);
  return !state_->failed;
}

bool Session::failed() const {
  return state_->failed;
}

bool Session::finished() const {
  if (wants_write()) return false;
  return state_->failed || ((state_->draining || state_->goaway_received) && state_->streams.empty());
}

// ---- calls of the owner

std::optional<StreamId> Session::submit_request(const http::RequestHead& head, bool end) {
  State& state = *state_;
  if (!takes_requests() || state.streams.size() >= state.peer_streams_max) return std::nullopt;
  const StreamId id = state.next_stream;
  state.next_stream += 2;
  Stream& stream = state.open(id);
  stream.known = true;
  stream.to_head = head.method == "HEAD";
  stream.connect = !head.upgrade.empty();
  stream.ended = stream.head_ends = end;
  stream.head.assign(head);
  state.schedule(stream);
  return id;
}

bool Session::takes_requests() const {
  const State& state = *state_;
  return state.role == Role::client && !state.draining && !state.failed && !state.goaway_received &&
         state.next_stream > 0;
}

const ClusterMark& Session::peer_mark() const {
  return state_->peer_mark;
}

std::optional<bool> Session::takes_upgrades() const {
  if (!state_->settings_known) return std::nullopt;
  return state_->peer_takes_upgrades;
}

void Session::submit_response(StreamId id, const http::ResponseHead& head, bool end) {
  Stream* stream = state_->awaiting_head(id);
  if (stream == nullptr) return;
  stream->ended = stream->head_ends = end;
  stream->tunnel = head.status == 101;
  stream->head.assign(head);
  state_->schedule(*stream);
}

void Session::submit_continue(StreamId id) {
  Stream* stream = state_->awaiting_head(id);
  if (stream == nullptr) return;
  ++stream->continues;
  state_->schedule(*stream);
}

void Session::submit_interim(StreamId id, const http::ResponseHead& head) {
  Stream* stream = state_->awaiting_head(id);
  if (stream == nullptr) return;
  stream->interim_heads.emplace_back().assign(head);
  state_->schedule(*stream);
}

void Session::send_data(StreamId id, std::string_view data, bool end) {
  Stream* stream = state_->live(id);
  if (stream == nullptr || stream->ended) return;
  stream->queue.push(data);
  stream->ended = end;
  if (stream->queue.size() > low_mark) stream->above_mark = true;
  state_->schedule(*stream);
}

void Session::send_end(StreamId id, const http::Trailers& trailers) {
  Stream* stream = state_->live(id);
  if (stream == nullptr || stream->ended) return;
  if (!trailers.empty()) stream->trailers.assign(trailers);
  send_data(id, {}, true);
}

void Session::tell_client_ended(StreamId id) {
  state_->clients_ended.push_back(id);
}

std::size_t Session::queued(StreamId id) const {
  const Stream* stream = state_->find(id);
  return stream == nullptr ? 0 : stream->queue.size();
}

std::size_t Session::send_window(StreamId id) const {
  const Stream* stream = state_->find(id);
  if (stream == nullptr) return 0;
  return static_cast<std::size_t>(
      std::max<std::int64_t>(0, std::min(stream->send_window, state_->send_window)));
}

void Session::report_empty_queue(StreamId id) {
  if (Stream* stream = state_->live(id)) stream->reports_empty = true;
}

void Session::consume(StreamId id, std::size_t bytes) {
  Stream* stream = state_->live(id);
  if (stream != nullptr && !stream->remote_closed) state_->return_window(*stream, bytes);
}

void Session::reset(StreamId id, Code code) {
  if (Stream* stream = state_->live(id)) state_->reset(*stream, code);
}

void Session::ping() {
  constexpr std::size_t ping_bytes = 8;
  append_frame_header(state_->control, {ping_bytes, FrameType::ping, 0, 0});
  state_->control.append(ping_bytes, '\0');
}

void Session::goaway() {
  State& state = *state_;
  if (std::exchange(state.draining, true)) return;
  state.append_goaway(Code::no_error);
}

std::size_t Session::open_streams() const {
  return state_->streams.size();
}

// ---- streams

Stream& Session::State::open(StreamId id) {
  std::unique_ptr<Stream> stream;
  if (pool.empty()) {
    stream = std::make_unique<Stream>();
  } else {
    stream = std::move(pool.back());
    pool.pop_back();
  }
  stream->id = id;
  stream->send_window = peer_stream_window;
  stream->receive_window = settings_acknowledged ? settings.stream_window : window_initial;
  return *streams.emplace(id, std::move(stream)).first->second;
}

void Session::State::close(StreamId id, Code code) {
  const auto it = streams.find(id);
  if (it == streams.end()) return;
  auto stream = std::move(it->second);
  streams.erase(it);
  unschedule(*stream);
  const bool refused = code == Code::refused_stream && !stream->answered && !stream->reset;
  const bool unprocessed = role == Role::client && (refused || !stream->head_sent);
  if (stream->known) events.on_close(id, code, unprocessed);
  if (pool.size() == kept_streams) return;
  stream->recycle();
  pool.push_back(std::move(stream));
}

void Session::State::reset(Stream& stream, Code code) {
  stream.reset = code;
  unschedule(stream);
  resets_queued.emplace_back(stream.id, code);
}

// Reopens the window when half of it is used up: an update for each piece would cost too many frames.
void Session::State::return_window(Stream& stream, std::size_t bytes) {
  stream.consumed += static_cast<std::int64_t>(bytes);
  if (2 * stream.consumed < static_cast<std::int64_t>(settings.stream_window)) return;
  append_window(stream.id, stream.consumed);
  stream.receive_window += std::exchange(stream.consumed, 0);
}

void Session::State::schedule(Stream& stream) {
  if (stream.scheduled || !sendable(stream)) return;
  stream.scheduled = true;
  ready.push_back(&stream);
}

void Session::State::unschedule(Stream& stream) {
  if (!std::exchange(stream.scheduled, false)) return;
  *std::find(ready.begin() + static_cast<std::ptrdiff_t>(ready_at), ready.end(), &stream) = nullptr;
}

// Drops all queued output except the GOAWAY.
void Session::State::fail(Code code) {
  if (std::exchange(failed, true)) return;
  for (Stream* stream : ready)
    if (stream != nullptr) stream->scheduled = false;
  ready.clear();
  ready_at = 0;
  resets_queued.clear();
  append_goaway(code);
}

}  // namespace ringside::http2

// Writes the frames of a Session.
#include <algorithm>
#include <cassert>
#include <utility>

#include "proto/http2/session_state.hpp"

namespace ringside::http2 {
namespace {

constexpr std::size_t turn_bytes = 64 * 1024;  // of one stream before others get their turn
constexpr std::size_t ready_slack = 1024;  // served entries at the front of the list before it is compacted

void append_setting(std::string& out, Setting setting, std::uint32_t value) {
  append_number(out, static_cast<std::uint32_t>(setting), 2);
  append_number(out, value, 4);
}

}  // namespace

void Session::State::append_settings() {
  if (role == Role::client) control.append(client_preface);
  std::string entries;
  append_setting(entries, Setting::max_concurrent_streams, role == Role::server ? settings.streams_max : 0);
  append_setting(entries, Setting::initial_window_size, settings.stream_window);
  append_setting(entries, Setting::max_header_list_size, settings.head_bytes_max);
  append_setting(entries, Setting::no_rfc7540_priorities, 1);  // priorities are ignored
  if (settings.frame_bytes != frame_bytes_min)
    append_setting(entries, Setting::max_frame_size, settings.frame_bytes);
  if (role == Role::client) append_setting(entries, Setting::enable_push, 0);
  if (role == Role::server && settings.upgrades) append_setting(entries, Setting::enable_connect_protocol, 1);
  if (settings.mark.cluster != 0) append_setting(entries, Setting::ringside_cluster, settings.mark.cluster);
  if (settings.mark.app != 0) append_setting(entries, Setting::ringside_app, settings.mark.app);
  if (settings.mark.member != 0) append_setting(entries, Setting::ringside_member, settings.mark.member);
  append_frame_header(control, {entries.size(), FrameType::settings, 0, 0});
  control.append(entries);
  const std::int64_t more = static_cast<std::int64_t>(settings.connection_window) - receive_window;
  if (more <= 0) return;
  append_window(0, more);
  receive_window += more;
}

void Session::State::append_window(StreamId id, std::int64_t more) {
  assert(more > 0 && more <= window_max);
  append_frame_header(control, {4, FrameType::window_update, 0, id});
  append_number(control, static_cast<std::uint32_t>(more), 4);
}

void Session::State::append_goaway(Code code) {
  append_frame_header(control, {8, FrameType::goaway, 0, 0});
  append_number(control, static_cast<std::uint32_t>(last_peer_stream), 4);
  append_number(control, static_cast<std::uint32_t>(code), 4);
}

void Session::State::append_reset(std::string& out, StreamId id, Code code) {
  append_frame_header(out, {4, FrameType::rst_stream, 0, id});
  append_number(out, static_cast<std::uint32_t>(code), 4);
}

bool Session::wants_write() const {
  const State& state = *state_;
  return !state.control.empty() || !state.resets_queued.empty() || !state.clients_ended.empty() ||
         state.ready_at < state.ready.size();
}

void Session::take_output(std::string& out, std::size_t limit) {
  State& state = *state_;
  const std::size_t enough = out.size() + limit;
  do {
    state.send_control(out);  // closing a stream may add more
    assert(state.ready_at <= state.ready.size());
    state.send_resets(out);
    while (out.size() < enough && state.ready_at < state.ready.size()) {
      Stream* stream = state.ready[state.ready_at++];
      if (stream == nullptr) continue;
      stream->scheduled = false;
      state.send_some(*stream, out);
    }
    if (state.ready_at == state.ready.size() || state.ready_at > ready_slack) {
      state.ready.erase(state.ready.begin(),
                        state.ready.begin() + static_cast<std::ptrdiff_t>(state.ready_at));
      state.ready_at = 0;
    }
    if (state.ready.empty()) state.send_clients_ended(out);
  } while (out.size() < enough && wants_write());
}

std::size_t Session::open_frame(StreamId id, std::size_t size, std::string& out) {
  State& state = *state_;
  Stream* stream = state.live(id);
  if (stream == nullptr || state.failed || !stream->head_sent || stream->ended || stream->queue.size() > 0)
    return 0;
  const std::size_t now = std::min({size, std::size_t{state.peer_frame_bytes}, send_window(id)});
  if (now < std::min(size, std::size_t{frame_bytes_min})) return 0;
  state.send_control(out);  // the frame may depend on settings that are not acknowledged yet
  append_frame_header(out, {now, FrameType::data, 0, id});
  stream->send_window -= static_cast<std::int64_t>(now);
  state.send_window -= static_cast<std::int64_t>(now);
  return now;
}

void Session::State::send_control(std::string& out) {
  out.append(control);
  control.clear();
  acks_queued = 0;
}

// If no HEADERS were sent, the stream is closed without RST_STREAM.
void Session::State::send_resets(std::string& out) {
  for (std::size_t i = 0; i < resets_queued.size(); ++i) {  // closing may add more
    const auto [id, code] = resets_queued[i];
    const Stream* stream = find(id);
    if (stream != nullptr && (role == Role::server || stream->head_sent)) append_reset(out, id, code);
    close(id, code);
  }
  resets_queued.clear();
}

// Called after all heads have been sent.
void Session::State::send_clients_ended(std::string& out) {
  for (const StreamId id : std::exchange(clients_ended, {})) {
    const Stream* stream = live(id);
    if (stream != nullptr && stream->head_sent) append_frame_header(out, {0, FrameType::client_ended, 0, id});
  }
}

bool Session::State::sendable(const Stream& stream) const {
  if (failed || stream.local_closed || stream.reset) return false;
  if (stream.continues > 0 || !stream.interim_heads.empty() || !stream.head.empty()) return true;
  if (!stream.head_sent) return false;
  if (stream.queue.size() > 0) return stream.send_window > 0 && send_window > 0;
  return stream.ended;
}

// Sends the heads, then one DATA frame. A stream with more data goes to the end of the list.
void Session::State::send_some(Stream& stream, std::string& out) {
  send_heads(stream, out);
  if (stream.reset) return;  // the head is too large
  if (stream.head_sent && !stream.local_closed) {
    const std::size_t window =
        static_cast<std::size_t>(std::max<std::int64_t>(0, std::min(stream.send_window, send_window)));
    const std::size_t size =
        std::min({stream.queue.size(), window, std::size_t{peer_frame_bytes}, turn_bytes});
    const bool last = stream.ended && size == stream.queue.size();
    const bool trailers = !stream.trailers.get().empty();
    if (size > 0 || (last && !trailers)) {
      const std::uint8_t flags = last && !trailers ? flag::end_stream : 0;
      append_frame_header(out, {size, FrameType::data, flags, stream.id});
      stream.queue.take(size, out);
      stream.send_window -= static_cast<std::int64_t>(size);
      send_window -= static_cast<std::int64_t>(size);
      assert(size == 0 || (stream.send_window >= 0 && send_window >= 0));
    }
    if (last && trailers) {
      stream.head.assign(stream.trailers.get());
      send_block(out, stream.id, stream.head, true);
      stream.head.clear();
    }
    stream.local_closed = last;
  }
  if (stream.local_closed) return on_half_sent(stream, out);
  schedule(stream);
  if ((stream.above_mark && stream.queue.size() < low_mark) ||
      (stream.reports_empty && stream.queue.size() == 0)) {
    stream.above_mark = false;
    events.on_writable(stream.id);
  }
}

void Session::State::send_heads(Stream& stream, std::string& out) {
  for (; stream.continues > 0; --stream.continues) send_block(out, stream.id, continue_head, false);
  for (const PlainHead& hint : std::exchange(stream.interim_heads, {}))
    send_block(out, stream.id, hint, false);
  if (stream.head.empty()) return;
  // The other side would refuse this head. A reset is better than a response that never arrives.
  if (stream.head.bytes() > 2 * std::size_t{settings.head_bytes_max})
    return reset(stream, role == Role::server ? Code::internal_error : Code::refused_stream);
  if (role == Role::client) last_sent_stream = stream.id;
  send_block(out, stream.id, stream.head, stream.head_ends);
  stream.head.clear();
  stream.head_sent = true;
  stream.local_closed = stream.head_ends;
}

// Writes a header block. What exceeds a frame goes into CONTINUATION frames.
void Session::State::send_block(std::string& out, StreamId id, const PlainHead& head, bool end) {
  const std::size_t start = out.size();
  out.resize(start + frame_header_bytes);
  head.encode(encoder, out);
  const std::uint8_t ends = end ? flag::end_stream : std::uint8_t{0};
  const std::size_t size = out.size() - start - frame_header_bytes;
  if (size <= peer_frame_bytes) {
    write_frame_header(out.data() + start,
                       {size, FrameType::headers, static_cast<std::uint8_t>(ends | flag::end_headers), id});
    return;
  }
  write_frame_header(out.data() + start, {peer_frame_bytes, FrameType::headers, ends, id});
  std::string rest = out.substr(start + frame_header_bytes + peer_frame_bytes);
  out.resize(start + frame_header_bytes + peer_frame_bytes);
  for (std::string_view left = rest; !left.empty();) {
    const auto piece = left.substr(0, peer_frame_bytes);
    left.remove_prefix(piece.size());
    append_frame_header(
        out, {piece.size(), FrameType::continuation, left.empty() ? flag::end_headers : std::uint8_t{0}, id});
    out.append(piece);
  }
}

// After the complete response, the rest of the request is not needed (RFC 9113 8.1).
void Session::State::on_half_sent(Stream& stream, std::string& out) {
  if (!stream.remote_closed) {
    if (role == Role::client || stream.tunnel) return;
    append_reset(out, stream.id, Code::no_error);
  }
  close(stream.id, Code::no_error);
}

}  // namespace ringside::http2

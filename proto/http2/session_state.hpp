// The state of a Session, used by session*.cpp only.
//
// Closed streams go to a pool, which reuses their memory. Streams with something to send take turns, one DATA
// frame each. Frames of the connection (SETTINGS, acknowledgements, window updates) go first.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "proto/http2/frame.hpp"
#include "proto/http2/head_codec.hpp"
#include "proto/http2/hpack.hpp"
#include "proto/http2/session.hpp"

namespace ringside::http2 {

inline constexpr std::size_t low_mark = 64 * 1024;  // below it a send queue asks its owner for more

// Bytes to be sent on one stream.
class SendQueue {
 public:
  [[nodiscard]] std::size_t size() const noexcept { return bytes_.size() - taken_; }
  void push(std::string_view data) {
    if (taken_ > bytes_.size() / 2) {  // more is sent than left, so moving the rest is cheap
      bytes_.erase(0, taken_);
      taken_ = 0;
    }
    bytes_.append(data);
  }
  void take(std::size_t count, std::string& out) {
    out.append(bytes_, taken_, count);
    taken_ += count;
    if (taken_ == bytes_.size()) clear();
  }
  void clear() noexcept {
    bytes_.clear();
    taken_ = 0;
  }
  void release() {
    clear();
    if (bytes_.capacity() > kept_bytes) std::string().swap(bytes_);
  }

 private:
  static constexpr std::size_t kept_bytes = 32 * 1024;  // memory a pooled stream may hold on to
  std::string bytes_;
  std::size_t taken_ = 0;
};

struct Stream {
  StreamId id = 0;
  // To be sent, in this order: interim responses, the head, the queue, trailers.
  int continues = 0;                     // number of 100s
  std::vector<PlainHead> interim_heads;  // other interim responses
  PlainHead head;
  SendQueue queue;
  http::OwnedTrailers trailers;
  std::int64_t send_window = 0, receive_window = 0;
  std::int64_t consumed = 0;  // of the receive window, not yet reopened
  // Body bytes that Content-Length still promises; nullopt: any length.
  std::optional<std::uint64_t> body_left;
  std::optional<Code> reset;  // reset locally: only on_close follows
  bool scheduled = false;
  bool head_ends = false;  // the head ends the stream
  bool head_sent = false;
  bool known = false;          // the owner knows the stream and gets on_close
  bool to_head = false;        // client: the request was HEAD
  bool connect = false;        // client: the request was an extended CONNECT
  bool tunnel = false;         // server: answered with 101
  bool answered = false;       // client: a head has arrived, interim or final
  bool final_head = false;     // client: the final head has arrived
  bool ended = false;          // the last bytes of the local half are queued
  bool local_closed = false;   // ... and sent
  bool remote_closed = false;  // the last bytes of the other half have arrived
  bool reports_empty = false;  // see Session::report_empty_queue
  bool above_mark = false;     // the queue was above low_mark

  void recycle() {
    queue.release();
    auto kept_queue = std::move(queue);
    auto kept_head = std::move(head);
    *this = Stream{};
    queue = std::move(kept_queue);
    head = std::move(kept_head);
    head.clear();
  }
};

// Token bucket: starts with `burst` tokens, which is also its limit.
class Allowance {
 public:
  Allowance(std::uint32_t burst, std::uint32_t per_second)
      : burst_(burst), per_second_(per_second), left_(burst) {}
  // False: no token is left.
  bool use(std::chrono::seconds now);

 private:
  std::uint64_t burst_, per_second_, left_;
  std::optional<std::chrono::seconds> since_;
};

// What has arrived and is not processed yet.
struct Received {
  Received(Role role, const Settings& settings);

  std::size_t preface_left;  // server
  std::string held;          // start of an incomplete frame
  std::string joined;        // a frame that arrived in pieces, while it is processed
  // The current DATA frame; its bytes are passed on as they arrive.
  FrameHeader data;
  std::size_t data_left = 0, padding_left = 0;
  bool padding_unknown = false;  // the length byte of the padding has not arrived
  // The current head: its first frame, and the header block so far.
  std::optional<FrameHeader> open_head;
  std::string block;
  std::size_t continuations = 0;
  HpackDecoder decoder;
  HeadReader reader;
  std::int64_t receive_window = window_initial, consumed = 0;  // the connection's
  std::size_t acks_queued = 0;
  Allowance resets;
  StreamId last_peer_stream = 0;
};

// What the other side has announced about itself and the connection.
struct PeerSide {
  bool settings_known = false;         // its SETTINGS have arrived
  bool settings_acknowledged = false;  // it has applied the local SETTINGS
  bool goaway_received = false;
  StreamId goaway_last_stream = static_cast<StreamId>(window_max);
  ClusterMark peer_mark{};
  std::int64_t peer_stream_window = window_initial;
  std::uint32_t peer_frame_bytes = frame_bytes_min;  // largest frame that this side sends
  std::uint32_t peer_streams_max;
  bool peer_takes_upgrades = false;
};

// What is to be sent.
struct Unsent {
  std::string control;  // complete frames
  HpackEncoder encoder;
  PlainHead continue_head;                    // 100 Continue
  std::int64_t send_window = window_initial;  // the connection's
  std::vector<std::pair<StreamId, Code>> resets_queued;
  std::vector<StreamId> clients_ended;  // to be reported after the heads of their requests
  std::vector<Stream*> ready;           // streams with something to send, from ready_at on; null: removed
  std::size_t ready_at = 0;
  StreamId next_stream = 1;       // client
  StreamId last_sent_stream = 0;  // client
};

struct Session::State : Received, PeerSide, Unsent {
  State(Role role_, const Settings& settings_, Events& events_);

  Role role;
  Settings settings;
  Events& events;
  std::chrono::seconds now{};
  bool draining = false;  // goaway() was called
  bool failed = false;    // the other side broke the protocol

  boost::unordered_flat_map<StreamId, std::unique_ptr<Stream>> streams;
  std::vector<std::unique_ptr<Stream>> pool;

  // session.cpp
  Stream* find(StreamId id) {
    const auto it = streams.find(id);
    return it == streams.end() ? nullptr : it->second.get();
  }
  Stream* live(StreamId id) {  // null also after a local reset
    Stream* stream = find(id);
    return stream != nullptr && !stream->reset ? stream : nullptr;
  }
  Stream* awaiting_head(StreamId id) {  // null also once its final head is submitted
    Stream* stream = live(id);
    return stream != nullptr && stream->head.empty() && !stream->head_sent ? stream : nullptr;
  }
  Stream& open(StreamId id);
  void close(StreamId id, Code code);
  void reset(Stream& stream, Code code);
  void return_window(Stream& stream, std::size_t bytes);  // credits the stream's receive window
  void schedule(Stream& stream);
  void unschedule(Stream& stream);
  void fail(Code code);

  // session_output.cpp
  void append_settings();
  void append_window(StreamId id, std::int64_t more);
  void append_goaway(Code code);
  void append_reset(std::string& out, StreamId id, Code code);
  [[nodiscard]] bool sendable(const Stream& stream) const;
  void send_control(std::string& out);
  void send_resets(std::string& out);
  void send_clients_ended(std::string& out);
  void send_some(Stream& stream, std::string& out);
  void send_heads(Stream& stream, std::string& out);
  void send_block(std::string& out, StreamId id, const PlainHead& head, bool end);
  void on_half_sent(Stream& stream, std::string& out);

  // session_input.cpp
  void take(std::string_view bytes);
  std::size_t take_frame(std::string_view bytes);
  std::size_t take_data(std::string_view bytes);
  void begin_data(const FrameHeader& header);
  void data_piece(std::string_view piece);
  void end_data();
  void on_frame(const FrameHeader& header, std::string_view payload);
  void on_headers(const FrameHeader& header, std::string_view payload);
  void on_continuation(const FrameHeader& header, std::string_view payload);
  void on_block(const FrameHeader& header, std::string_view fields);
  void on_request_block(const FrameHeader& header);
  void on_reply_block(Stream& stream, bool end);
  void on_trailers(Stream& stream, bool end);
  void on_reset(const FrameHeader& header, std::string_view payload);
  void on_settings(const FrameHeader& header, std::string_view payload);
  void apply(Setting setting, std::uint32_t value);
  void on_acknowledged();
  void on_goaway(const FrameHeader& header, std::string_view payload);
  void on_window(const FrameHeader& header, std::string_view payload);
  void acknowledge(FrameType type, std::string_view payload);
  // Resets a stream because of an error of the other side, and counts it.
  void refuse(Stream& stream, Code code);
  void charge_reset();
  void on_remote_half_ended(StreamId id);
  [[nodiscard]] bool is_idle(StreamId id) const;
};

}  // namespace ringside::http2

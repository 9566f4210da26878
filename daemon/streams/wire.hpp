// Parses the requests and builds the responses of the Durable Streams protocol
// (durable-streams/durable-streams, PROTOCOL.md). Section numbers refer to that document. Pure: no clock, I/O
// or threads.
//
// A JSON stream is stored with one message per line.
//
// A stream is stored as chunks (runs of whole appends), followed by a short tail. A turn is a request's
// exclusive access to its key, and its changes are committed together. A live append is stored at once,
// instead of with the turn that makes it. Its entry member is the member that received it from the app.
#pragma once

#include "daemon/api/api.hpp"
#include "daemon/api/effects.hpp"
#include "daemon/streams/tables.hpp"
#include "proto/http/message.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::streams {

inline constexpr std::string_view stream_prefix = "/v1/stream/";  // followed by a key and a name

[[nodiscard]] inline bool holds_json(std::string_view type) {
  return http::media_type(type) == "application/json";
}
[[nodiscard]] inline bool holds_text(std::string_view type) {
  return holds_json(type) || http::media_type(type).starts_with("text/");
}

// A position in one stream (section 8).
struct StreamOffset {
  std::int64_t id = 0, position = 0;  // Stream::offset_id(), and bytes from the start
};
[[nodiscard]] std::string to_string(StreamOffset);
[[nodiscard]] std::optional<StreamOffset> parse_offset(std::string_view);

// Percent-decodes and validates the name of one of the key's streams. A leading slash is ignored.
[[nodiscard]] Result<std::string, api::Problem> stream_name(std::string_view key, std::string_view encoded);
// The key and stream name in a request target that begins with stream_prefix, both still percent-encoded. If
// the path has several segments, the last is the name and all the others form the key. If only the first were
// the key, a client that keeps all its streams under one common segment would put them all on a single key.
struct StreamPath {
  std::string_view key, name;
};
[[nodiscard]] StreamPath stream_path(std::string_view target);

// Formats like the Ringside-Retention header.
[[nodiscard]] std::string retention_text(RetentionLimits);

// --- changes (sections 5.1 to 5.4)

// The options that a request and the effect `append` have in common. An effect is an action that the app
// requests in its response.
namespace option {
inline constexpr api::Option seq{"seq", "Stream-Seq"}, ttl{"ttl", "Stream-TTL"},
    expires_at{"expires_at", "Stream-Expires-At"}, retention{"retention", "Ringside-Retention"};
}  // namespace option

// The header that makes an append live. Its entry member replaces the client's `true` with live_writer().
inline constexpr std::string_view live_field = "Ringside-Live";
[[nodiscard]] inline std::string_view live_value(const http::RequestHead& head) {  // empty: not a live append
  return http::find(head.fields, live_field).value_or("");
}

// Both functions leave the result's `name`, `id` and `length_max` for the caller to fill in.
//
// Parses a request that creates, appends to or deletes a stream. `body` must be complete. Set
// `is_part_of_turn` for an append that is part of a turn: it creates the stream if necessary, so it may carry
// the same settings as a PUT.
[[nodiscard]] Result<StreamChange, api::Problem> parse_stream_change(const http::RequestHead&,
                                                                     std::string body,
                                                                     bool is_part_of_turn = false);
// Parses the effect `append` or `close`, and takes its body.
[[nodiscard]] Result<StreamChange, api::Problem> parse_stream_effect(api::Effect&, bool closes);
// Returns the response to a change. `stream` is the resulting stream if the change was applied, and otherwise
// the existing one.
[[nodiscard]] Result<api::Response, api::Problem> stream_response(const StreamChange&, StreamVerdict,
                                                                  const StreamPtr& stream,
                                                                  api::Spelling = api::Spelling::headers);
[[nodiscard]] api::Response stream_preflight();  // CORS preflight; like the rest of the API, allows no origin

// --- reads (sections 5.5 to 5.8)

struct StreamRead {
  enum class Mode : std::uint8_t { metadata, catch_up, long_poll, events };
  Mode mode = Mode::catch_up;
  std::string offset{};  // "-1", "now", a StreamOffset, or last_event
  std::int64_t cursor = 0;
  std::string if_none_match{};
  // Start this many messages before the end, or this many bytes if the stream isn't JSON.
  std::optional<std::int64_t> last{};
  // Where a read of the `last` messages ends, instead of the end of the stream. Only for Mode::catch_up.
  std::optional<StreamOffset> before{};
  // The maximum size of the response, in the same unit as `last`. Doesn't apply to Mode::events.
  std::optional<std::int64_t> limit{};
  std::string key{}, name{};  // The caller of parse_stream_read() sets these and all following fields.
  api::Fields fields{};       // extra response headers
  Millis timeout{};           // maximum wait for a page; doesn't apply to Mode::events
  // If set, a missing stream is read as an empty stream of this content type, instead of causing a 404.
  std::string empty_type{};
  // With Mode::events, whether the reader is a WebSocket, which gets frames instead of server-sent events.
  enum class Frames : std::uint8_t { none, data, with_control } frames = Frames::none;
};
// The id of a closed stream's last event. A browser that reconnects with this id is told to stop.
inline constexpr std::string_view last_event = "closed";

// The value of the app's Ringside-Stream header. The views point into that value.
struct NamedStream {
  std::string_view name{};  // still percent-encoded
  std::string type{};       // for StreamRead::empty_type; empty if the app gave none
  // Where a client starts if its request has no position. At most one is set.
  std::string_view offset{};
  std::optional<std::int64_t> last{};
};
// Fails with a sentence that says what is wrong with the value.
[[nodiscard]] Result<NamedStream, std::string> parse_named_stream(std::string_view field);

// If the request has no position of its own, the read starts at the one in `named`.
[[nodiscard]] Result<StreamRead, api::Problem> parse_stream_read(const http::RequestHead&,
                                                                 const NamedStream& named = {});
// Checks that the offset belongs to the stream, and returns its byte position, which retention may have
// dropped. A null `stream` yields a no_stream error.
[[nodiscard]] Result<std::int64_t, api::Problem> position_of(const StreamPtr& stream, StreamOffset);
// Converts an offset to the byte position at which the read begins. A null `stream` yields a no_stream error.
[[nodiscard]] Result<std::int64_t, api::Problem> position_in(const StreamPtr& stream, std::string_view offset,
                                                             WallTime now = {});
// Whether the query contains `live`, `offset` or `before` with a value that a stream read could have. An app's
// own parameter, such as offset=20, doesn't count.
[[nodiscard]] bool has_stream_query(std::string_view target);

// Finds the position at which the last `count` messages (for JSON) or bytes before the position `end` begin, by
// scanning backwards a page at a time. Until is_done(), the caller reads the chunks at position() and passes them to
// take(). The result is `end` only if `count` is 0, or if nothing before `end` is retained.
class BackwardSearch {
 public:
  BackwardSearch(const Stream&, std::int64_t count, std::int64_t end, WallTime now);

  // The result once is_done(). Before that, the position of the bytes that take() needs next.
  [[nodiscard]] std::int64_t position() const { return from_; }
  [[nodiscard]] bool is_done() const { return from_ == until_; }
  [[nodiscard]] std::optional<api::Problem> take(const Stream&, std::span<const Chunk>);

 private:
  [[nodiscard]] std::int64_t start_of_text(const Stream&, std::string_view bytes) const;

  std::int64_t count_;
  std::int64_t start_, end_;    // the retained range before `end`
  std::int64_t from_, until_;   // the range that take() scans next
  std::int64_t newlines_left_;  // how many more newlines (message ends) the scan must find
};

// A range of a stream's bytes in their stored form, which the key's owner sends to the member that a reader
// is connected to.
struct StreamPage {
  // Only the fields from `id` to `is_closed` are set, and `id` holds the stream's offset_id().
  Stream stream{};
  std::int64_t start = 0;
  std::string bytes{};

  [[nodiscard]] std::int64_t end() const { return start + std::ssize(bytes); }
  [[nodiscard]] std::string start_offset() const { return to_string({stream.id, start}); }
  [[nodiscard]] bool is_up_to_date() const { return end() == stream.length; }
  [[nodiscard]] bool is_last() const { return is_up_to_date() && stream.is_closed; }
};
// Builds the response that carries the page starting at `from`. `chunks` must be consecutive. The stream's
// tail is included if they reach it. The page ends no later than `until`, and needs no chunks if that is `from`.
[[nodiscard]] Result<api::Response, api::Problem> page_response(const Stream&, std::span<const Chunk> chunks,
                                                                std::int64_t from,
                                                                std::optional<std::int64_t> until = {});
// Parses the headers of a page_response(). The result's `bytes` are left empty.
[[nodiscard]] std::optional<StreamPage> parse_page(const http::ResponseHead&);

// Returns a cursor that differs from the one that the client has sent (section 10.1).
[[nodiscard]] std::int64_t next_cursor(std::int64_t sent, WallTime now, Rng&);
// Returns the position at which a response that begins with this page must end. Not for Mode::events.
[[nodiscard]] std::int64_t end_of_read(const StreamRead&, const StreamPage&);
// Returns the status and headers for a read that begins with this page and ends at `until`. Content-Type is
// set in Response::headers.
[[nodiscard]] api::Response read_response(const StreamRead&, const StreamPage&, std::int64_t until);
// Returns this page's part of the body that follows read_response().
[[nodiscard]] std::string body_part(const StreamPage&, bool is_first, std::int64_t until);
[[nodiscard]] std::string data_lines(std::string_view text);  // formats `text` as SSE "data:" lines
[[nodiscard]] std::string data_event(const StreamPage&);      // empty if the page has no bytes
// With `tells_start`, this and control_frame() also have the page's start offset, because a browser can't read
// the Stream-Start-Offset header of an EventSource or a WebSocket.
[[nodiscard]] std::string control_event(const StreamPage&, std::int64_t cursor, bool tells_start = false);

// Encode a page of a stream for a WebSocket that follows the stream. A JSON stream gets one data frame per
// message. The control frame tells the client the offset from which to resume.
[[nodiscard]] std::string data_frames(const StreamPage&);
[[nodiscard]] std::string control_frame(const StreamPage&, bool tells_start);

// Renders one page of GET /v1/streams as JSON, with a link to the next page if store::Page::last is set.
[[nodiscard]] std::string stream_list(const store::Page<KeyedStream>&, int limit);

}  // namespace ringside::streams

// The requests and responses of the Durable Streams protocol (durable-streams/durable-streams, PROTOCOL.md). Pure.
// Section numbers are those of that document.
//
// A JSON stream is stored as one line for each append, with the messages of the append and commas between them.
#pragma once

#include "daemon/api/api.hpp"
#include "daemon/store/store.hpp"
#include "proto/http/message.hpp"

namespace ringside::api {

// A position in one stream (section 8).
struct StreamOffset {
  std::int64_t id = 0, position = 0;  // keys::Stream::offset_id(), and bytes from the start
};
[[nodiscard]] std::string to_string(StreamOffset);
[[nodiscard]] std::optional<StreamOffset> parse_offset(std::string_view);

// Decodes and checks the name of one of the key's streams. A slash before it is optional.
[[nodiscard]] Result<std::string, Problem> stream_name(std::string_view key, std::string_view encoded);
[[nodiscard]] std::string_view encoded_stream_name(
    std::string_view target);  // which begins with stream_prefix

// --- changes (sections 5.1 to 5.4)

// Reads a request with its whole body. The caller sets `name`, `id` and `length_max`.
[[nodiscard]] Result<keys::StreamChange, Problem> parse_stream_change(const http::RequestHead&,
                                                                      std::string body);
// Returns the response to a change. `stream` is the result if the change applies, and otherwise what it has met.
[[nodiscard]] Result<Response, Problem> stream_response(const keys::StreamChange&, keys::StreamVerdict,
                                                        const keys::StreamPtr& stream);
[[nodiscard]] Response stream_preflight();  // it allows no origin, as the API allows none

// --- reads (sections 5.5 to 5.8)

struct StreamRead {
  enum class Mode : std::uint8_t { metadata, catch_up, long_poll, events };
  Mode mode = Mode::catch_up;
  std::string offset{};  // "-1", "now", a StreamOffset, or last_event
  std::int64_t cursor = 0;
  std::string if_none_match{};
  std::string key{}, name{};  // these and the next two are set by the caller of parse_stream_read()
  Fields fields{};            // further ones for the response
  Millis timeout{};           // the longest wait for a page, except for events
};
// The id of a closed stream's last event. A browser that reconnects with it is told to stop.
inline constexpr std::string_view last_event = "closed";
[[nodiscard]] Result<StreamRead, Problem> parse_stream_read(const http::RequestHead&);
// Returns where a read begins. `stream` may be null.
[[nodiscard]] Result<std::int64_t, Problem> position_in(const keys::StreamPtr& stream,
                                                        std::string_view offset);

// What the owner of a key gives the member of a reader: some of a stream's bytes, as they are stored.
struct StreamPage {
  keys::Stream stream{};  // only `id` to `is_closed`; `id` is that of its offsets
  std::int64_t start = 0;
  std::string bytes{};

  [[nodiscard]] std::int64_t end() const { return start + std::ssize(bytes); }
  [[nodiscard]] bool is_up_to_date() const { return end() == stream.length; }
  [[nodiscard]] bool is_last() const { return is_up_to_date() && stream.is_closed; }
};
// Returns the page at `from` as a response. `chunks` are consecutive, and the tail is added if they reach it.
[[nodiscard]] Result<Response, Problem> page_response(const keys::Stream&,
                                                      std::span<const keys::Chunk> chunks, std::int64_t from);
[[nodiscard]] std::optional<StreamPage> parse_page(const http::ResponseHead&);  // without `bytes`

// Returns a cursor that differs from the one that the client has sent (section 10.1).
[[nodiscard]] std::int64_t next_cursor(std::int64_t sent, WallTime now, Rng&);
// Returns the head for a read that begins with this page and ends at `until`. Content-Type is among `headers`.
[[nodiscard]] Response read_response(const StreamRead&, const StreamPage&, std::int64_t until);
// Returns this page's part of the body of such a response.
[[nodiscard]] std::string body_part(const StreamPage&, bool is_first, std::int64_t until);
[[nodiscard]] std::string data_event(const StreamPage&);  // empty if the page is
[[nodiscard]] std::string control_event(const StreamPage&, std::int64_t cursor);

}  // namespace ringside::api

// The limits and timeouts of streams.
//
// A stream is stored as chunks (runs of whole appends), followed by a short tail. A page is a range of a
// stream's bytes, fetched from the key's owner in one request. A turn is a request's exclusive access to its
// key, and its changes are committed together. A live append is stored at once, instead of with the turn that
// makes it.
#pragma once

#include "daemon/base/limits.hpp"

namespace ringside::limits {

inline constexpr std::int64_t key_streams = 1000;       // most streams per key; each change copies their list
inline constexpr std::size_t stream_field_bytes = 256;  // longest name, Content-Type or producer id
// Largest append. The protocol's producers send about 1 MiB at a time.
inline constexpr std::size_t stream_append_bytes = 2 << 20;
// Most bytes of producer records per stream. Beyond this, the least recent producers are forgotten.
inline constexpr std::size_t stream_producers_bytes = 32 << 10;
// A stream remembers the latest turn of at most this many keys that make live appends to it.
inline constexpr std::int64_t stream_live_keys = 16;
// Most bytes searched when a reader asks for a stream's last messages.
inline constexpr std::int64_t stream_last_bytes = 16 << 20;
inline constexpr std::size_t stream_tail_bytes = 1024;          // a longer tail becomes a chunk
inline constexpr std::size_t streams_cached_bytes = 128 << 10;  // most bytes of stored chunks cached per key
// A key refuses appends while more than this is waiting to be stored.
inline constexpr std::size_t streams_unstored_bytes = 32 << 20;
inline constexpr std::size_t turn_appends = 1000, turn_append_bytes = 8 << 20;
inline constexpr std::int64_t stream_page_bytes = 128 << 10;  // a page ends with the chunk that reaches this
inline constexpr std::size_t stream_page_reads = 32;          // most page reads queued for one store server
inline constexpr std::int64_t stream_readers = 50'000, stream_readers_bytes = 256 << 20;  // per worker
// Timeout of a client's long poll. The conformance suite allows no more.
inline constexpr auto stream_poll_time = 3s;
// How long the owner keeps another member's request for a page open while there is no new data.
inline constexpr auto stream_watch_time = 20s;
// Default time that a read other than an event stream waits for a page. Also the base timeout of a page
// fetch.
inline constexpr auto stream_retry_time = 10s;
// Initial and maximum backoff before a page is requested again.
inline constexpr auto stream_pause = 10ms, stream_pause_max = 500ms;

}  // namespace ringside::limits

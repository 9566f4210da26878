// Stores streams in the tables ringside_streams and ringside_chunks. All functions run on a store thread, and
// may block.
//
// A stream is stored as chunks (runs of whole appends), followed by a short tail.
#pragma once

#include "daemon/store/part_tables.hpp"
#include "daemon/streams/model/stream.hpp"

namespace ringside::streams {

[[nodiscard]] const store::PartTables& tables();

struct KeyedStream {
  std::string key;
  StreamPtr stream;
};
// Returns up to `most` streams that come after the stream `name` of `key`, ordered by encoded key and name.
// Their tails and producers are omitted.
[[nodiscard]] store::Answer<store::Page<KeyedStream>> list_streams(store::Sql&, std::string_view key,
                                                                   std::string_view name, int most,
                                                                   WallTime now);

// Returns consecutive chunks of a stored stream: the chunk that contains the offset `from`, and those that
// begin within limits::stream_page_bytes of that offset. The result is empty if the store doesn't have the
// offset.
[[nodiscard]] store::Answer<std::vector<Chunk>> read_chunks(store::Sql&, std::string_view key, const Stream&,
                                                            std::int64_t from);

}  // namespace ringside::streams

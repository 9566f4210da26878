// Keeps track of a turn's live appends, which are stored at once instead of with the turn (decisions/0115).
// Each one names its turn, so that a stream can reject it if it arrives after a later turn of the same key
// has appended (StreamChange::turn). Pure.
//
// A turn is a request's exclusive access to its key, and its changes are committed together.
#pragma once

#include "daemon/keys/transaction.hpp"
#include "daemon/streams/model/stream.hpp"

namespace ringside::streams {

// Returns the encoded StreamChange::turn for the turn's next live append to the stream with this hash.
[[nodiscard]] std::string live_writer(const keys::Transaction&, std::uint64_t transaction_id,
                                      std::size_t stream);
[[nodiscard]] std::optional<Producer> parse_live_writer(std::string_view);
void record_live_append(keys::Transaction&, std::size_t stream);  // call when the append has succeeded
// Whether the turn has made a PUT or DELETE of that stream.
[[nodiscard]] bool replaces_stream(const keys::Transaction&, std::string_view name);

}  // namespace ringside::streams

// Tracks the live appends of a turn (a request's exclusive access to its key). These are stored at once,
// instead of when the turn commits.
#include "daemon/streams/model/live.hpp"

#include <algorithm>

#include "daemon/base/text.hpp"
#include "daemon/ring/hash.hpp"

namespace ringside::streams {

namespace {

struct LiveAppend {  // in Transaction::notes, once for each stream
  std::size_t stream;
};

bool has_appended(const keys::Transaction& turn, std::size_t stream) {
  return std::ranges::count(turn.notes.of<LiveAppend>(), stream, &LiveAppend::stream) > 0;
}

}  // namespace

std::string live_writer(const keys::Transaction& turn, std::uint64_t transaction_id, std::size_t stream) {
  if (!turn.terms.is_alone) return "true";
  return hex(ring::fingerprint32(turn.key), 8) + " " + std::to_string(transaction_id << 1 >> 1) +
         (has_appended(turn, stream) ? " 1" : " 0");
}

std::optional<Producer> parse_live_writer(std::string_view text) {
  const std::string_view key = take_until(text, ' ');
  if (text.empty()) return std::nullopt;
  const auto transaction_id = integer_or(take_until(text, ' '), 0);
  return Producer{turn_id_prefix + std::string(key), transaction_id, text == "1"};
}

void record_live_append(keys::Transaction& turn, std::size_t stream) {
  if (turn.notes.of<LiveAppend>().size() < limits::turn_appends && !has_appended(turn, stream))
    turn.notes.add(LiveAppend{stream});
}

bool replaces_stream(const keys::Transaction& turn, std::string_view name) {
  return turn.change &&
         std::ranges::any_of(turn.change->operations.of<StreamChange>(), [name](const StreamChange& each) {
           return each.name == name && each.kind != StreamChange::Kind::append;
         });
}

}  // namespace ringside::streams

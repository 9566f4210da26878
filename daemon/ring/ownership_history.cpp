// Tracks since when this server has owned each hash. A piece is a run of consecutive hashes with the same
// time.
#include "daemon/ring/ownership_history.hpp"

#include <algorithm>

#include "daemon/base/limits.hpp"
#include "daemon/ring/ranges.hpp"

namespace ringside::ring {

OwnershipHistory::OwnershipHistory() : pieces_{{last_hash, 0}} {}

// pieces_ and the ranges that `self` owns in the new ring are both sorted by hash, so one pass merges them.
OwnershipHistory OwnershipHistory::after(const Snapshot& ring, std::string_view self, std::int64_t now,
                                         std::int64_t incarnation) const {
  OwnershipHistory next;
  next.pieces_.clear();
  next.latest_time_ = std::max({now, incarnation, latest_time_});
  auto old = pieces_.begin();
  const auto add_pieces_up_to = [&](std::uint32_t last, bool is_ours) {  // adds pieces up to the hash `last`
    for (;; ++old) {
      const std::uint32_t end = std::min(last, old->last);
      next.append_piece(end, !is_ours ? 0 : old->since != 0 ? old->since : next.latest_time_);
      if (last <= old->last) break;
    }
  };
  std::uint64_t covered = 0;  // the first hash that `next` has no piece for yet
  const auto ranges = ranges_at(ring, self);
  for (const Range& range : ranges) {
    if (range.from > covered) add_pieces_up_to(range.from - 1, false);
    add_pieces_up_to(range.to, true);
    covered = std::uint64_t{range.to} + 1;
  }
  if (covered <= last_hash) add_pieces_up_to(last_hash, false);
  next.limit_piece_count(ranges.size());
  return next;
}

std::int64_t OwnershipHistory::since(std::uint32_t hash) const noexcept {
  return std::ranges::lower_bound(pieces_, hash, {}, &Piece::last)->since;
}

// Appends a piece that ends at the hash `last`, or extends the previous piece if `since` is the same. Does
// nothing if pieces_ already reaches `last`, because after() may pass the same end twice.
void OwnershipHistory::append_piece(std::uint32_t last, std::int64_t since) {
  if (!pieces_.empty() && pieces_.back().last >= last) return;
  if (!pieces_.empty() && pieces_.back().since == since)
    pieces_.back().last = last;
  else
    pieces_.push_back({last, since});
}

// Limits memory: if pieces_ is too long, merges adjacent owned pieces and keeps their latest `since`.
void OwnershipHistory::limit_piece_count(std::size_t ranges) {
  if (pieces_.size() <= 2 * ranges + 1 + limits::ownership_epochs) return;
  std::vector<Piece> all;
  all.swap(pieces_);
  for (const Piece& piece : all) {
    const bool joins = !pieces_.empty() && (pieces_.back().since != 0) == (piece.since != 0);
    if (joins)
      pieces_.back() = {piece.last, std::max(pieces_.back().since, piece.since)};
    else
      pieces_.push_back(piece);
  }
}

}  // namespace ringside::ring

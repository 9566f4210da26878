// Records since when this server has owned each of its hashes. Each ring has an OwnershipHistory, which is
// derived from the previous one and read for each request. Hashes that the server keeps retain their time,
// and newly gained hashes get the time of the ring change. This lets an app, or its database, tell a key's
// current owner from the previous one. It is best effort, because a member knows only its own ring
// (proto/spec/forwarding.md, section "Fencing").
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "daemon/ring/snapshot.hpp"

namespace ringside::ring {

class OwnershipHistory {
 public:
  // The initial value: no hash is owned.
  OwnershipHistory();

  // Returns the history of the server at address `self` after a change to `ring`. `now` is in milliseconds
  // since 1970, and must be positive. `incarnation` is the highest incarnation (a timestamp) of any member.
  // Gained hashes get the highest `now` or `incarnation` passed so far, so the times never decrease, even if
  // the clock steps back.
  [[nodiscard]] OwnershipHistory after(const Snapshot& ring, std::string_view self, std::int64_t now,
                                       std::int64_t incarnation) const;

  // Since when the server has owned this hash, in milliseconds since 1970; 0: not owned.
  [[nodiscard]] std::int64_t since(std::uint32_t hash) const noexcept;

 private:
  // A run of hashes with the same ownership time. pieces_ covers all hashes in ascending order.
  struct Piece {
    std::uint32_t last;  // the piece's last hash, inclusive
    std::int64_t since;  // when this server gained the hashes, in milliseconds since 1970; 0: not owned
  };
  void append_piece(std::uint32_t last, std::int64_t since);
  void limit_piece_count(std::size_t ranges);  // merges pieces if there are far more than `ranges`

  std::vector<Piece> pieces_;
  std::int64_t latest_time_ = 0;  // the highest `now` or `incarnation` passed to after() so far
};

using OwnershipHistoryPtr = std::shared_ptr<const OwnershipHistory>;

}  // namespace ringside::ring

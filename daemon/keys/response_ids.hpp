// The ids of one key's stored responses, so that a request with a new id needs no lookup in the store
// (decisions/0088). A pure value.
//
// Only 32 bits of each id are kept. A false match merely costs the lookup. Ids are dropped in two generations,
// so no expiry is kept for each of them.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "daemon/keys/row.hpp"

namespace ringside::keys {

class ResponseIds {
 public:
  // Ids that expire together, as far as this class knows.
  struct Generation {
    Generation() = default;
    explicit Generation(std::span<const ResponseId>);

    std::vector<std::uint32_t> ids;  // sorted
    WallTime expires{};              // of the last of them
  };

  // The key's row has the version `since`. The ids stored up to that version are unknown until add_stored().
  explicit ResponseIds(Version since) : since_(since) {}

  // False: the key certainly has no unexpired response with this id.
  [[nodiscard]] bool may_have(RepeatId, WallTime now) const;
  void add(const ResponseId&, WallTime now);  // call for each response that this node stores
  // Adds all ids that the store had after the row got the version `since`. Has no effect for another version.
  void add_stored(Version since, const Generation&);
  // Returns the version for add_stored() if the stored ids are unknown. It does so only once, because a
  // listing that was too long or too slow would be so again.
  [[nodiscard]] std::optional<Version> start_listing();

  [[nodiscard]] std::size_t bytes() const {
    return sizeof *this + sizeof(std::uint32_t) * (older_.ids.capacity() + newer_.ids.capacity());
  }

 private:
  enum class Stored : std::uint8_t { unknown, requested, known };

  Version since_;
  Stored stored_ = Stored::unknown;
  Generation older_, newer_;
  WallTime incomplete_until_{};  // when the ids expire that were dropped at limits::response_ids
};

}  // namespace ringside::keys

// The ids of one key's stored responses, so that a request with a new id needs no lookup in the store
// (decisions/0088), and the sum of their sizes (decisions/0097). Pure values.
//
// Only 32 bits of each id are kept. A false match merely costs the lookup. Ids are dropped in two generations,
// so no expiry is kept for each of them.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "daemon/keys/row.hpp"

namespace ringside::keys {

// Sums up responses in groups by their expiry. A response counts until its group ends, which is later by at most a
// second, or by a fifteenth of the longest lifetime. Receipts and erased responses do not count.
class ResponseSizes {
 public:
  void add(const ResponseId&, WallTime now);
  [[nodiscard]] ResponseUse use(std::size_t key_bytes, WallTime now) const;
  [[nodiscard]] std::size_t bytes() const { return sizeof(Group) * groups_.capacity(); }  // of memory

 private:
  struct Group {
    WallTime ends;
    std::size_t count, bytes;
  };
  void insert(Group);

  std::vector<Group> groups_;  // sorted; fewer than limits::response_groups
  Millis width_{1000};         // each group ends at a multiple of this
};

class ResponseIds {
 public:
  // Ids that expire together, as far as this class knows.
  struct Generation {
    Generation() = default;
    explicit Generation(std::span<const ResponseId>);

    std::vector<std::uint32_t> ids;  // sorted
    WallTime expires{};              // of the last of them
  };

  // What the store has listed.
  struct Stored : Generation {
    Stored(std::span<const ResponseId>, WallTime now);

    ResponseSizes sizes;
  };

  // The key's row has the version `since`. The ids stored up to that version are unknown until add_stored().
  explicit ResponseIds(Version since) : since_(since) {}

  // False: the key certainly has no unexpired response with this id.
  [[nodiscard]] bool may_have(RepeatId, WallTime now) const;
  void add(const ResponseId&, WallTime now);  // call for each response that this node stores
  // Adds all ids that the store had after the row got the version `since`. Has no effect for another version.
  void add_stored(Version since, const Stored&);
  void listing_failed(Version since);
  // Returns the version for add_stored() if the stored ids are unknown. It does so only once, because a
  // listing that was too long or too slow would be so again.
  [[nodiscard]] std::optional<Version> start_listing();
  [[nodiscard]] bool is_listing() const { return list_ == List::requested; }

  // Without a listing, only the responses that were given to add() count.
  [[nodiscard]] ResponseUse use(std::size_t key_bytes, WallTime now) const {
    return sizes_.use(key_bytes, now);
  }
  void erase() { sizes_ = {}; }  // the responses were erased; their ids remain

  [[nodiscard]] std::size_t bytes() const {
    return sizeof *this + sizes_.bytes() +
           sizeof(std::uint32_t) * (older_.ids.capacity() + newer_.ids.capacity());
  }

 private:
  enum class List : std::uint8_t { unknown, requested, failed, known };

  Version since_;
  List list_ = List::unknown;
  Generation older_, newer_;
  ResponseSizes sizes_;
  WallTime incomplete_until_{};  // when the ids expire that were dropped at limits::response_ids
};

}  // namespace ringside::keys
